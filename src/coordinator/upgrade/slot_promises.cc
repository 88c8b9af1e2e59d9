#include "coordinator/upgrade/slot_promises.h"

#include <algorithm>
#include <string>
#include <utility>

#include "quorate/object/codec.h"

namespace quorate::coordinator {
namespace {

constexpr uint64_t kPromiseTimeoutUs = 2'000'000;
constexpr uint64_t kPromiseNumber = 1;  // The older release takes 0 for no promise.

}  // namespace

SlotPromises::SlotPromises(Parts parts) : parts_(parts) {
  using cluster::PeerService;
  parts.calls.serve(PeerService::promise, std::bind_front(&SlotPromises::serve_promises, this));
  parts.calls.serve(PeerService::coordinator_lease,
                    std::bind_front(&SlotPromises::serve_leases, this));
  parts.calls.serve(
      PeerService::doubt_promises,
      [this](const object::NodeId& from, std::string_view, cluster::PeerCalls::Reply reply) {
        forget_promises();
        parts_.elections.confirm_terms_with(from);
        parts_.settled.doubt(from);
        reply({});
      });
}

// A node whose health has changed here may not know that another one has coordinated its slots.
void SlotPromises::set_view(std::shared_ptr<const cluster::ClusterView> view) {
  const auto before = std::exchange(view_, std::move(view));
  forget_promises();
  if (before == nullptr || view_->data_format() >= cluster::kRecoveryFormat) return;
  for (const cluster::ClusterView::Node& node : view_->members()) {
    const cluster::ClusterView::Place was = before->find(node.id);
    const bool is_same =
        was != cluster::ClusterView::kNobody && before->member(was).healthy() == node.healthy();
    if (is_same || node.id == view_->self_id()) continue;
    parts_.calls.call(node.id, cluster::PeerService::doubt_promises, {}, kPromiseTimeoutUs,
                      [](const auto&) {});
  }
}

// ---- at the coordinator

void SlotPromises::forget_promises() {
  round_ = nullptr;
  promised_ = {};
}

bool SlotPromises::claim(uint16_t slot) {
  if (!promised_.contains(slot)) {
    if (round_ == nullptr) wanted_.push_back(slot);
    return false;
  }
  promised_.remove(slot);
  return true;
}

void SlotPromises::request_promises() {
  const auto round = std::make_shared<Round>();
  for (const uint16_t slot : std::exchange(wanted_, {})) round->slots.add(slot);
  if (!parts_.host.may_hand_over(round->slots)) return;
  round_ = round;
  const auto members = view_->members();
  for (size_t place = 0; place < members.size(); ++place) {
    if (place == view_->self() || !members[place].healthy()) continue;
    request_from(static_cast<cluster::ClusterView::Place>(place), round);
  }
  count_response(round);
}

void SlotPromises::request_from(cluster::ClusterView::Place replica,
                                const std::shared_ptr<Round>& round) {
  std::string body(1, '\1');
  object::ByteWriter out(body);
  std::vector<uint16_t> slots;
  round->slots.for_each([&](uint16_t slot) {
    if (!view_->holds(slot, replica)) return;
    slots.push_back(slot);
    out.varint(slot);
  });
  if (slots.empty()) return;
  ++round->missing;
  auto done = [this, round, slots = std::move(slots)](cluster::PeerCalls::Response response) {
    object::ByteReader in(response.value_or(std::string_view()));
    in.fixed64();
    for (const uint16_t slot : slots) {
      if (in.byte() != 1 || !in.ok()) round->slots.remove(slot);
    }
    count_response(round);
  };
  parts_.calls.call(view_->member(replica).id, cluster::PeerService::promise, body,
                    cluster::CallTimeout::while_healthy(kPromiseTimeoutUs), std::move(done));
}

void SlotPromises::count_response(const std::shared_ptr<Round>& round) {
  if (--round->missing != 0 || round != round_) return;
  round_ = nullptr;
  promised_.add(round->slots);
  if (!round->slots.empty()) parts_.settled.retry_now();
}

// ---- at a replica

void SlotPromises::serve_promises(const object::NodeId& from, std::string_view body,
                                  cluster::PeerCalls::Reply reply) {
  object::ByteReader in(body);
  in.byte();
  std::vector<uint16_t> slots;
  object::SlotSet all;
  while (in.ok() && in.remaining() > 0) {
    const uint64_t slot = in.varint();
    if (slot >= object::kSlots) return;
    all.add(slots.emplace_back(static_cast<uint16_t>(slot)));
  }
  if (!in.ok() || view_ == nullptr) return;
  const bool is_ready =
      parts_.host.may_hand_over(all) && (view_->has_elections() || !parts_.elections.has_tail());
  const cluster::ClusterView::Place place = view_->find(from);
  std::string response;
  object::ByteWriter out(response);
  out.fixed64(kPromiseNumber);
  for (const uint16_t slot : slots) out.byte(is_ready && view_->coordinator(slot) == place ? 1 : 0);
  reply(response);
}

// A release names slots and no term, so it is ignored, and the lease runs out.
void SlotPromises::serve_leases(const object::NodeId& from, std::string_view body,
                                cluster::PeerCalls::Reply reply) const {
  object::ByteReader in(body);
  in.fixed64();
  const auto kept = object::SlotSet::decode(in);
  if (!kept) return;
  object::SlotSet refused = kept->spread(parts_.shard, parts_.shards);
  for (Group* const group : parts_.elections.groups_.live()) {
    const object::SlotSet& own = group->parts().slots();
    if (own.overlaps(refused) && parts_.elections.leases_.grant(*group, from)) refused.remove(own);
  }
  std::string response;
  refused.gathered(parts_.shard, parts_.shards).encode(response);
  reply(response);
}

}  // namespace quorate::coordinator
