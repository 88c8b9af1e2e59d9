// A node's *interest* is the set of slots to which the channels of its subscribers hash. A node
// that publishes often takes a lease on the interest of each member. While the lease lasts, it
// sends that member only the messages of those slots (docs/internals/connections.md, "Interest").
//
// Invariant: a subscription takes effect only when no valid lease omits its slot. Thread: that of
// shard 0.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <map>
#include <memory>
#include <string_view>
#include <vector>

#include "quorate/engine/shard_env.h"

#include "dispatch/messages/audience.h"

namespace quorate::redis {

class Subscriptions;

struct InterestRequest : wire::Nothing {
  static constexpr auto kService = cluster::PeerService::interest_lease;
  using Response = object::SlotSet;
};

struct InterestRevocation : wire::Nothing {
  static constexpr auto kService = cluster::PeerService::interest_revocation;
  using Response = wire::Nothing;
};

// The publishing node's side: it holds leases on the interests of the other members.
class InterestHolder {
 public:
  explicit InterestHolder(ShardEnv& env) : env_(env) {}

  // Returns the other nodes that may want some of the records, and renews the leases when due.
  Audience audience_of(std::string_view records);
  void give_up(const object::NodeId& grantor);

 private:
  struct Lease {
    uint64_t until_us = 0;
    uint64_t revocations = 0;  // A response is ignored if a revocation came after its request.
    std::unique_ptr<object::SlotSet> slots;  // null if the node has no subscriber
  };

  void renew_if_busy(uint64_t now_us);
  void request(const object::NodeId& grantor, uint64_t now_us);

  ShardEnv& env_;
  boost::unordered_flat_map<object::NodeId, Lease, cluster::NodeIdHash> leases_;
  uint64_t counted_since_us_ = 0, entries_ = 0;
};

// The subscribing node's side: it grants leases on its interest, and revokes them.
class InterestGrantor {
 public:
  // Serves PeerService::interest_lease from now on. REQUIRES: the shard has a ShardCluster.
  InterestGrantor(ShardEnv& env, const Subscriptions& subscriptions);

  // Whether all members send this node the messages of the channels that hash to these slots.
  bool receives(const object::SlotSet& slots) const;
  // Makes all members send this node the messages of the channels in these slots, and then calls
  // `done`. They keep doing so until release(), and after that while a slot has a subscriber.
  void reserve(const object::SlotSet& slots, runtime::Task done);
  void release();

 private:
  struct Grant {
    uint64_t until_us = 0;
    object::SlotSet omitted;
    bool is_revoked = false;
  };

  void serve(const object::NodeId& from, cluster::Responder<object::SlotSet> reply);
  void revoke(const object::NodeId& holder, uint64_t until_us);
  void release_waiters();
  uint64_t now_us() const { return env_.loop().clock().latest_us(); }

  ShardEnv& env_;
  const Subscriptions& subscriptions_;
  const uint64_t earlier_leases_end_us_;  // This node may have granted leases before it restarted.
  std::map<object::NodeId, Grant> grants_;
  object::SlotSet reserved_;
  size_t reservations_ = 0;
  std::vector<runtime::Task> waiters_;
  std::unique_ptr<runtime::Timer> expiry_;
};

}  // namespace quorate::redis
