#include "regions/region_wait.h"

#include <algorithm>
#include <utility>

#include "quorate/session/session.h"
#include "quorate/session/session_table.h"

namespace quorate::redis {
namespace {

// A request stays at its leader even if the wait ends first, so the timeout starts short.
constexpr uint64_t kRegionWaitUsMin = 1'000'000, kRegionWaitUsMax = 120'000'000;
constexpr uint64_t kRegionWaitRetryUs = 100'000;

bool wrote_to_stand_in(WrittenSlots& written, const cluster::ClusterView& view) {
  if (!view.conflict_policies().any_sloppy()) return false;
  bool found = false;
  for (WrittenSlots::Place& place : written.places()) {
    const auto node = place.node() ? view.find(*place.node()) : view.self();
    place.slots().for_each([&](uint16_t slot) { found = found || !view.holds(slot, node); });
  }
  return found;
}

}  // namespace

void RegionWait::start(ClientState& client, uint64_t timeout_ms) {
  constexpr uint64_t kTimeoutMsMax = uint64_t{1} << 40;
  client_id_ = client.id;
  client.unblock = [wait = weak_from_this()](bool as_error) {
    if (const auto self = wait.lock()) self->finish(as_error);
  };
  if (timeout_ms != 0) {
    deadline_ = context_.env().loop().start_timer(std::min(timeout_ms, kTimeoutMsMax) * 1000, 0,
                                                  [this] { shared_from_this()->finish(false); });
  }
  // A lone node does not record the writes that it passes to its other shards.
  const bool is_unknown = client.written.everywhere() || !context_.env().clustered();
  object::SlotSet slots = is_unknown ? object::SlotSet::all() : object::SlotSet();
  for (WrittenSlots::Place& place : client.written.places()) slots.add(place.slots());
  for (const auto& [region, record] : context_.view().regions().others) {
    if (!record.forgotten) missing_[region] = slots.size();
  }
  if (slots.empty()) confirmed_ = static_cast<unsigned>(missing_.size());
  if (wrote_to_stand_in(client.written, context_.view())) {
    await_handoff(slots);
  } else {
    send_all(slots);
  }
  check();
  if (std::cmp_greater(wanted_, missing_.size())) watch_client();
}

// Only leaders send changes to other regions, so stand-ins must hand theirs over first.
void RegionWait::await_handoff(const object::SlotSet& slots) {
  if (done_ == nullptr) return;
  router_.gather_stats([self = shared_from_this(), slots](const RegionStats& stats, bool complete) {
    if (complete && !stats.keeps_hints) return self->send_all(slots);
    self->context_.env().run_after(kRegionWaitUsMin, [self, slots] {
      self->check();
      self->await_handoff(slots);
    });
  });
}

void RegionWait::send_all(const object::SlotSet& slots) {
  for (const auto& [region, count] : missing_) send(region, slots, kRegionWaitUsMin);
}

void RegionWait::send(const std::string& region, const object::SlotSet& slots,
                      uint64_t timeout_us) {
  const auto routes = context_.routes();
  if (routes == nullptr) return retry(region, slots, timeout_us);
  std::vector<object::SlotSet> parts(routes->endpoints().size());
  slots.for_each([&](uint16_t slot) { parts[routes->endpoint_of(slot)].add(slot); });
  for (size_t i = 0; i < parts.size(); ++i) {
    if (parts[i].empty()) continue;
    const std::string body = wire::encode(LinkWait{region, timeout_us, parts[i]});
    router_.call(
        routes->endpoints()[i], LinkService::wait, body,
        [self = shared_from_this(), region, part = parts[i], timeout_us](const auto& response) {
          if (!response) return self->retry(region, part, timeout_us);
          size_t& missing = self->missing_[region];
          missing -= part.size();
          if (missing != 0) return;
          ++self->confirmed_;
          self->context_.env().loop().post([self] { self->check(); });
        });
  }
}

void RegionWait::retry(const std::string& region, const object::SlotSet& slots,
                       uint64_t timeout_us) {
  if (done_ == nullptr) return;
  context_.env().run_after(kRegionWaitRetryUs,
                           [self = shared_from_this(), region, slots, timeout_us] {
                             self->check();
                             if (self->done_ == nullptr) return;
                             self->send(region, slots, std::min(2 * timeout_us, kRegionWaitUsMax));
                           });
}

// Keeps a wait for more regions than there are alive, until its timeout or the client's end.
void RegionWait::watch_client() {
  check();
  if (done_ == nullptr) return;
  context_.env().run_after(kRegionWaitUsMin, [self = shared_from_this()] { self->watch_client(); });
}

void RegionWait::check() {
  if (confirmed_ >= wanted_ || !context_.parts().sessions.contains(client_id_)) finish(false);
}

void RegionWait::finish(bool as_error) {
  const auto timer = std::move(deadline_);
  ShardRegions::Waited done = std::exchange(done_, nullptr);
  const auto session = context_.parts().sessions.find(client_id_);
  if (done == nullptr || session == nullptr) return;
  session->client().unblock = nullptr;
  if (confirmed_ < wanted_) session->waited_in_vain();
  done(as_error ? std::nullopt : std::optional(confirmed_));
}

void RegionWait::serve(RegionContext& context, std::span<RegionLink* const> links,
                       std::string_view body, LinkDone done) {
  const LinkWait wait = wire::decode<LinkWait>(body).value_or(LinkWait());
  const auto link = std::ranges::find(links, wait.region, &RegionLink::region);
  const uint64_t timeout_us = std::min(wait.timeout_us, kRegionWaitUsMax);
  if (link == links.end()) return done(runtime::fail("the region is not linked"));
  if (!context.shard_cluster().alone()) {
    object::SlotSet unsettled = wait.slots;
    unsettled.remove(context.shard_cluster().settled().all());
    if (!unsettled.empty()) return done(runtime::fail("some slots are not settled"));
  }
  (*link)->outbox().wait(wait.slots, timeout_us, std::move(done));
}

}  // namespace quorate::redis
