// SlotPromises lets this release share a cluster with 0.13.0, whose coordinators need a promise of
// each healthy replica for each slot (docs/internals/leases.md, "Beside data format 11"). Nothing
// here is used once all members have data format 12.
//
// A promise says only that the replica sees the requester as the coordinator, and has finished its
// own work as one. It binds the replica to nothing, because terms do. Where the older format has no
// elections, this node requests promises too, so that a handover is orderly. It has no leases then.
//
//   promise request  = 0 u8 to ask or 1 u8 to be promised, slot varint …
//   promise response = number fixed64, for each slot 1 u8 if it is promised
//   lease request    = number fixed64, kept slots, released slots
//   lease response   = refused slots
//
// A lease names each slot by its index among the slots of the shard. Thread: the shard's.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string_view>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/cluster/peer_calls.h"
#include "quorate/coordinator/leadership/settled_slots.h"
#include "quorate/object/slot_set.h"

#include "coordinator/election/elections.h"

namespace quorate::coordinator {

class SlotPromises {
 public:
  struct Parts {
    cluster::PeerCalls& calls;
    ElectionHost& host;
    Elections& elections;
    SettledSlots& settled;
    unsigned shard = 0, shards = 1;
  };

  // Serves the requests of other nodes from now on. REQUIRES: the parts outlive it.
  explicit SlotPromises(Parts parts);

  void set_view(std::shared_ptr<const cluster::ClusterView> view);
  // Whether all other healthy replicas have just promised the slot. If not, end_turn() asks them.
  bool claim(uint16_t slot);
  void end_turn() {
    if (!wanted_.empty()) request_promises();
  }

 private:
  // The promises that are being requested.
  struct Round {
    object::SlotSet slots;  // No replica has refused these.
    size_t missing = 1;     // responses
  };

  void forget_promises();
  void request_promises();
  void request_from(cluster::ClusterView::Place replica, const std::shared_ptr<Round>& round);
  void count_response(const std::shared_ptr<Round>& round);
  void serve_promises(const object::NodeId& from, std::string_view body,
                      cluster::PeerCalls::Reply reply);
  void serve_leases(const object::NodeId& from, std::string_view body,
                    cluster::PeerCalls::Reply reply) const;

  const Parts parts_;
  std::shared_ptr<const cluster::ClusterView> view_;
  std::vector<uint16_t> wanted_;
  std::shared_ptr<Round> round_;  // null unless its responses still count
  object::SlotSet promised_;      // and not claimed yet
};

}  // namespace quorate::coordinator
