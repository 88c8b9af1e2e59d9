#include "regions/link_audits.h"

#include <algorithm>
#include <utility>

namespace quorate::redis {
namespace {

constexpr size_t kAuditWindowSlots = object::kSlots, kAuditedSlotsPerTurn = 256;
constexpr uint64_t kAuditRetryUs = 300'000;
constexpr uint64_t kRegularAuditUs = 1'000'000;
constexpr unsigned kRegularAuditsPerPass = 10;

}  // namespace

std::vector<ClocksForEndpoint> divide_by_endpoint(std::vector<repair::SlotClock> slots,
                                                  const RegionRoutes& routes) {
  std::ranges::sort(slots, {}, [&routes](const repair::SlotClock& of) {
    return std::pair(routes.endpoint_of(of.slot), of.slot);
  });
  std::vector<ClocksForEndpoint> parts;
  for (repair::SlotClock& of : slots) {
    const LinkEndpoint& endpoint = routes.endpoints()[routes.endpoint_of(of.slot)];
    if (parts.empty() || parts.back().endpoint != endpoint ||
        parts.back().slots.size() == repair::kComparedSlotsMax) {
      parts.push_back({endpoint});
    }
    parts.back().slots.push_back(std::move(of));
  }
  return parts;
}

void LinkAudits::tick() {
  audit_behind();
  audit_in_sync();
}

bool LinkAudits::may_send() const {
  return enabled_ && outbox_.routes() != nullptr && !outbox_.is_congested() &&
         slots_in_flight_ < kAuditWindowSlots;
}

uint16_t LinkAudits::next_slot(unsigned& cursor) const {
  const storage::StoreShape& shape = context_.store().shape();
  const unsigned index = std::exchange(cursor, (cursor + 1) % shape.slots());
  return static_cast<uint16_t>(index * shape.shards + shape.shard);
}

void LinkAudits::audit_behind() {
  using State = LinkSlots::State;
  if (slots_.behind_count() == 0 || !may_send() || context_.now_us() < retry_us_) return;
  outbox_.flush();
  const uint64_t number = ++last_number_;
  std::vector<repair::SlotClock> clocks;
  for (size_t left = audited_.size(); left > 0 && clocks.size() < kAuditedSlotsPerTurn; --left) {
    const uint16_t slot = next_slot(behind_cursor_);
    const State state = slots_.state(slot);
    if ((state != State::paused && state != State::unverified) || !context_.is_settled(slot)) {
      continue;
    }
    slots_.set(slot, State::auditing);
    audited(slot).number = number;
    clocks.push_back({slot, context_.store().clocks().clock(slot)});
  }
  if (clocks.size() == kAuditedSlotsPerTurn) context_.env().loop().post([this] { audit_behind(); });
  for (auto& audit : divide_by_endpoint(std::move(clocks), *outbox_.routes())) {
    send(std::move(audit), number);
  }
}

// Clocks are sent a second after they were recorded. By then the changes of a third region have
// normally arrived over its own link.
void LinkAudits::audit_in_sync() {
  if (!may_send() || context_.now_us() < next_regular_us_) return;
  next_regular_us_ = context_.now_us() + kRegularAuditUs;
  for (auto& audit : divide_by_endpoint(std::exchange(recorded_, {}), *outbox_.routes())) {
    send(std::move(audit), 0);
  }
  for (size_t left = audited_.size() / kRegularAuditsPerPass + 1; left > 0; --left) {
    const uint16_t slot = next_slot(in_sync_cursor_);
    if (slots_.state(slot) != LinkSlots::State::in_sync) continue;
    object::CausalContext clock = context_.store().clocks().clock(slot);
    if (repair::dots_in(clock) == audited(slot).covered_dots) continue;
    recorded_.push_back({slot, std::move(clock)});
  }
}

void LinkAudits::send(ClocksForEndpoint audit, uint64_t number) {
  slots_in_flight_ += audit.slots.size();
  context_.after_commit([this, audit = std::move(audit), number]() mutable {
    const LinkEndpoint endpoint = audit.endpoint;
    const std::string body = repair::encode_compare(audit.slots, context_.actors());
    call_(endpoint, LinkService::audit, body,
          [this, audit = std::move(audit), number](const LinkResponse& response) mutable {
            responded(std::move(audit), number, response);
          });
  });
}

void LinkAudits::responded(ClocksForEndpoint audit, uint64_t number, const LinkResponse& response) {
  slots_in_flight_ -= audit.slots.size();
  const bool has_results = response && response->size() == audit.slots.size();
  ClocksForEndpoint rest{audit.endpoint};
  for (size_t i = 0; i < audit.slots.size(); ++i) {
    repair::SlotClock& of = audit.slots[i];
    const auto result =
        has_results ? static_cast<AuditResult>((*response)[i]) : AuditResult::lacking;
    if (result == AuditResult::covered) audited(of.slot).covered_dots = repair::dots_in(of.clock);
    if (slots_.state(of.slot) != LinkSlots::State::auditing || audited(of.slot).number != number) {
      continue;
    }
    if (result == AuditResult::covered) {
      slots_.set(of.slot, LinkSlots::State::in_sync);
    } else if (result == AuditResult::pulling) {
      rest.slots.push_back(std::move(of));
    } else {
      slots_.pause(of.slot);
      retry_us_ = context_.now_us() + kAuditRetryUs;
    }
  }
  if (!rest.slots.empty()) send(std::move(rest), number);
  outbox_.check_waiters();
  audit_behind();
}

}  // namespace quorate::redis
