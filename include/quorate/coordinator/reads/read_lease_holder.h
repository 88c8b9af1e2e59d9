// ReadLeaseHolder is the replica's side of read leases (docs/internals/leases.md, "Read leases").
// A replica that serves reads requests a lease from each leader (read_lease_grantor.h), and
// renews it ten times a second. Under the lease it reads its own copy, without a quorum.
//
// Invariant: a slot is held only while it equals the leader's copy, apart from pending keys.
// - A slot is held once all turns before the grant have committed and the version vectors agree.
// - A key is pending, and not read here, from a change until the leader reports its commit.
// - A slot is dropped when it changes in any other way, or gets another leader.
//
// Thread: the shard's. Units: microseconds.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string_view>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/coordinator/reads/read_lease_grantor.h"
#include "quorate/object/change.h"
#include "quorate/object/key.h"
#include "quorate/object/slot_set.h"

namespace quorate::coordinator {

struct LeaseNotice;
struct LeaseResponse;

class ReadLeaseHolder {
 public:
  // Serves the notices of leaders from now on.
  explicit ReadLeaseHolder(const ReadLeaseParts& parts);
  ~ReadLeaseHolder();
  ReadLeaseHolder(const ReadLeaseHolder&) = delete;
  ReadLeaseHolder& operator=(const ReadLeaseHolder&) = delete;

  void set_view(std::shared_ptr<const cluster::ClusterView> view);
  // Disabling gives all leases back, so that no write waits for them to expire.
  void set_enabled(bool enabled);
  void end_turn();

  // Whether this node may request leases at all.
  bool usable() const { return usable_; }
  // Whether a read lease guarantees that the local copy of the key is the latest committed one. If
  // there is no lease yet, one is requested. REQUIRES: the key belongs to this shard, and `now_us`
  // is not earlier than the arrival of the client's request.
  bool may_read(const object::Key& key, uint64_t now_us);
  // Returns the slots of which the local copy has every committed change, and perhaps pending ones.
  // Leases are requested from all leaders. REQUIRES: `now_us` is as for may_read().
  object::SlotSet readable_slots(uint64_t now_us);
  // Whether the slot's leader has granted a lease that is still valid, on any of its slots.
  bool has_lease_from_leader(uint16_t slot) const;

  // Advances the lease's commit index to the one that the leader has sent with its changes.
  void received(const object::NodeId& from, const LeaseStamp& stamp);
  // Returns whether the change comes from the leader under the current lease. If so, its key is not
  // read here until the change has committed.
  bool note_change(const object::Change& change, uint64_t key_hash, const ChangeSender& from);
  // Stops local reads of a slot that was changed outside the leader's log, as by a repair.
  void merged(uint16_t slot);

  // The number of slots that may be read under a lease now.
  size_t held_slots() const;

 private:
  struct Lease;

  Lease* lease_for(uint16_t slot) const;
  Lease* find(const object::NodeId& grantor, uint64_t term) const;
  void serve(const object::NodeId& from, const LeaseNotice& notice,
             cluster::Responder<wire::Nothing> reply);
  void request(Lease& lease);
  void granted(Lease& lease, uint64_t requested_us, LeaseResponse response);
  void commit(Lease& lease, uint64_t sequence);
  void verify_new_slots(Lease& lease);
  void release(Lease& lease);
  bool expires_soon(const object::Key& key) const;

  const ReadLeaseParts parts_;
  std::shared_ptr<const cluster::ClusterView> view_;
  bool enabled_ = true, usable_ = false;
  bool active_ = false;                                      // some lease is held or requested
  std::map<object::NodeId, std::unique_ptr<Lease>> leases_;  // by grantor; never erased
  std::vector<Lease*> by_place_;                             // null for this node
  object::SlotSet pulling_;
};

}  // namespace quorate::coordinator
