#include "quorate/coordinator/leadership/slot_promises.h"

#include <algorithm>
#include <utility>

#include "quorate/object/codec.h"
#include "quorate/runtime/assert.h"
#include "quorate/runtime/mutants.h"

namespace quorate::coordinator {

using object::NodeId;

SlotPromises::SlotPromises(Parts parts)
    : parts_(std::move(parts)),
      incarnation_((parts_.random.next() << 32) | (uint64_t{1} << 63)),
      to_(object::kSlots, kNobody),
      numbers_(object::kSlots),
      until_us_(object::kSlots) {}

uint16_t SlotPromises::party(const NodeId& node) {
  const auto at = std::ranges::find(parties_, node, &Party::id);
  if (at != parties_.end()) return static_cast<uint16_t>(at - parties_.begin());
  parties_.push_back({node, 0});
  return static_cast<uint16_t>(parties_.size() - 1);
}

std::string SlotPromises::encode_request(RequestKind kind, std::span<const uint16_t> slots) {
  std::string body;
  object::ByteWriter out(body);
  out.byte(static_cast<uint8_t>(kind));
  for (const uint16_t slot : slots) out.varint(slot);
  return body;
}

std::optional<std::string> SlotPromises::serve(const NodeId& from, std::string_view request) {
  if (view_ == nullptr || view_->find(from) == cluster::ClusterView::kNobody) return std::nullopt;
  const auto place = view_->find(from);
  const uint16_t to = party(from);
  object::ByteReader in(request);
  const uint8_t kind = in.byte();
  if (kind > static_cast<uint8_t>(RequestKind::promise)) return std::nullopt;
  const bool promises = kind == static_cast<uint8_t>(RequestKind::promise);
  const auto withheld = parts_.withheld ? parts_.withheld() : std::vector<uint16_t>();
  const bool changes_delivered = parts_.changes_delivered();
  if (promises) ++last_;
  const uint32_t number = last_;
  std::string body;
  object::ByteWriter out(body);
  out.fixed64(incarnation_ | number);
  while (in.ok() && in.remaining() > 0) {
    const uint64_t slot = in.varint();
    if (!in.ok() || slot >= object::kSlots) return std::nullopt;
    const auto of = static_cast<uint16_t>(slot);
    const bool willing = changes_delivered && std::ranges::find(withheld, of) == withheld.end();
    const bool granted = willing && view_->coordinator(of) == place && (to_[of] == to || claim(of));
    if (granted && promises) {
      if (parts_.on_promise) parts_.on_promise(from, of);
      to_[slot] = to;
      numbers_[slot] = number;
      claimed_.reset(slot);
    }
    out.byte(granted ? 1 : 0);
  }
  return in.ok() ? std::optional(std::move(body)) : std::nullopt;
}

std::optional<SlotPromises::Response> SlotPromises::decode_response(std::string_view body,
                                                                    size_t slots) {
  object::ByteReader in(body);
  Response response;
  response.number = in.fixed64();
  for (size_t i = 0; i < slots; ++i) response.promised.push_back(in.byte() == 1);
  if (!in.finished() || response.number == 0) return std::nullopt;
  return response;
}

bool SlotPromises::kept(const NodeId& to, uint64_t number, std::span<const uint16_t> slots) const {
  if (runtime::mutant(runtime::Mutant::promises_not_checked)) return true;
  const auto at = std::ranges::find(parties_, to, &Party::id);
  if (at == parties_.end() || !is_of_this_incarnation(number)) return false;
  const auto party = static_cast<uint16_t>(at - parties_.begin());
  return std::ranges::all_of(slots, [&](uint16_t slot) {
    return is_promised(slot, party) && numbers_[slot] <= static_cast<uint32_t>(number);
  });
}

void SlotPromises::applied(const object::Change& change, const NodeId& from, bool repairs) {
  const uint16_t to = to_[change.slot];
  if (to == kNobody || parties_[to].id == from || !is_of_rival(change, from, repairs)) return;
  const uint32_t number = numbers_[change.slot];
  end(change.slot);
  const auto coordinator = view_->coordinator(change.slot);
  const bool replaced = coordinator != cluster::ClusterView::kNobody &&
                        view_->member(coordinator).id != parties_[to].id;
  if (replaced || number <= parties_[to].notified) return;
  parties_[to].notified = last_;
  parts_.notify(parties_[to].id);
}

// Whether the sender may have acted as the slot's coordinator. Sloppy keys do not count, because
// their coordinator expects other nodes to change them.
bool SlotPromises::is_of_rival(const object::Change& change, const NodeId& from,
                               bool repairs) const {
  const bool flush = object::is_flush(change.kind);
  if (!flush && view_->conflict_policies().sloppy(change.key)) return false;
  if (!repairs) return true;
  const auto sender = view_->find(from);
  return sender == cluster::ClusterView::kNobody || sender == view_->coordinator(change.slot) ||
         !view_->member(sender).responds();
}

// Ends the promise. A lease on the slot stays valid.
void SlotPromises::end(uint16_t slot) {
  numbers_[slot] = kVoid;
  if (!leased(slot)) to_[slot] = kNobody;
}

void SlotPromises::end_all_except(const NodeId& node, const object::SlotSet& slots) {
  slots.for_each([&](uint16_t slot) {
    if (to_[slot] != kNobody && parties_[to_[slot]].id != node) end(slot);
  });
}

// ---- leases

bool SlotPromises::claim_all(const NodeId& node, const object::SlotSet& slots) {
  bool is_free = true;
  slots.for_each([&](uint16_t slot) {
    if (to_[slot] != kNobody && parties_[to_[slot]].id != node && !claim(slot)) is_free = false;
  });
  return is_free;
}

void SlotPromises::record_lease(uint16_t slot, uint64_t now_us) {
  QUORATE_ASSERT(to_[slot] != kNobody && numbers_[slot] != kVoid);
  until_us_[slot] = now_us + kLeaseUs;
  claimed_.reset(slot);
}

void SlotPromises::release_lease(uint16_t slot, const NodeId& holder, uint64_t promise) {
  if (to_[slot] == kNobody || parties_[to_[slot]].id != holder) return;
  if (numbers_[slot] <= static_cast<uint32_t>(promise)) until_us_[slot] = 0;
}

}  // namespace quorate::coordinator
