// CoordinatorLeaseGrantor is the replica's side of the coordinator's lease: it grants, renews and
// releases leases on slots (docs/internals/leases.md, "Coordinator leases"). The coordinator's side
// is coordinator_lease_holder.h. Read leases go the other way (reads/read_lease_grantor.h).
//
// For SlotPromises::kLeaseUs after a grant, this replica accepts no change of the slot from a rival
// coordinator, so the holder can read without a quorum. A slot is leased only to the node that it
// is promised to, and only while no other node is waiting for it. SlotPromises records the leases
// and enforces them.
//
//   request  = promise fixed64, kept slots, released slots
//   response = refused slots
//
// On the wire, a slot is identified by its index among the slots of the shard. Thread: the shard's.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "quorate/cluster/cluster_view.h"
#include "quorate/coordinator/leadership/slot_promises.h"
#include "quorate/object/slot_set.h"
#include "quorate/runtime/loop.h"

namespace quorate::coordinator {

// A coordinator's request to one replica. All slots belong to the sending shard.
struct CoordinatorLeaseRequest {
  uint64_t promise = 0;      // the number of the replica's last promise that the sender knows
  object::SlotSet kept;      // slots whose lease is to begin or to be renewed
  object::SlotSet released;  // slots whose lease the sender no longer needs
};

class CoordinatorLeaseGrantor {
 public:
  // Serves shard number `shard` of `shards`. REQUIRES: the loop and the promises outlive it.
  CoordinatorLeaseGrantor(runtime::Loop& loop, SlotPromises& promises, unsigned shard,
                          unsigned shards)
      : loop_(loop), promises_(promises), shard_(shard), shards_(shards) {}

  void set_view(std::shared_ptr<const cluster::ClusterView> view) { view_ = std::move(view); }

  // Grants as many of the requested leases as it can, and returns the encoded response. Returns
  // nothing if the request is malformed or the sender is not a member.
  std::optional<std::string> grant(const object::NodeId& to, std::string_view request);

  // The requesting node uses these two. decode_refused() returns nothing for a malformed response.
  std::string encode(const CoordinatorLeaseRequest& request) const;
  std::optional<object::SlotSet> decode_refused(std::string_view response) const;

 private:
  runtime::Loop& loop_;
  SlotPromises& promises_;
  const unsigned shard_, shards_;
  std::shared_ptr<const cluster::ClusterView> view_;
};

}  // namespace quorate::coordinator
