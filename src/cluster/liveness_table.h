// LivenessTable stores what this node believes about each member's liveness, and decides whether a
// rumor overrides that belief.
//
// The precedence is SWIM's (section 4.2): a higher incarnation number overrides all lower ones; for
// equal numbers, dead overrides suspected, which overrides alive. Only the member itself raises its
// incarnation number. Accusations by a member that is suspected or dead, or recently was, are
// ignored, because that member may itself have been cut off.
//
// Thread: the control thread. Times are in microseconds.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <vector>

#include "quorate/cluster/node_id.h"

#include "cluster/gossip_message.h"

namespace quorate::cluster {

class LivenessTable {
 public:
  struct Belief {
    Liveness liveness = Liveness::alive;
    uint64_t incarnation = 0;
    std::vector<object::NodeId> accusers;  // while suspected: the distinct accusers
    uint64_t accuses_from_us = 0;          // its own accusations count from this time on
  };
  using Beliefs = boost::unordered_flat_map<object::NodeId, Belief, NodeIdHash>;
  enum class Outcome : uint8_t {
    known,      // the rumor changes nothing
    confirmed,  // an existing suspicion has gained an accuser
    changed,    // the liveness or the incarnation number has changed
  };

  // A member's accusations are ignored for this long after it was last suspected or dead.
  static constexpr uint64_t kReturnUs = 5'000'000;

  // Starts tracking a member, as alive with incarnation number 0.
  void watch(const object::NodeId& member) { beliefs_.try_emplace(member); }
  void forget(const object::NodeId& member) { beliefs_.erase(member); }
  bool watches(const object::NodeId& member) const { return beliefs_.contains(member); }
  // Applies a rumor. A rumor about an untracked member yields Outcome::known.
  Outcome apply(const LivenessRumor& rumor, uint64_t now_us);
  // An untracked member is reported as alive with incarnation number 0.
  const Belief& belief(const object::NodeId& member) const;
  const Beliefs& beliefs() const { return beliefs_; }

 private:
  bool may_accuse(const object::NodeId& member, uint64_t now_us) const {
    const Belief& of = belief(member);
    return of.liveness <= Liveness::impaired && now_us >= of.accuses_from_us;
  }

  Beliefs beliefs_;
};

// Computes the suspicion timeout, which shrinks with each accuser after the first (Lifeguard,
// section IV.B).
struct SuspicionTimes {
  uint64_t min_us = 0, max_us = 0;
  unsigned accusers_wanted = 1;  // accusers after the first that bring the timeout to min_us

  uint64_t duration_us(size_t accusers) const;
};

}  // namespace quorate::cluster
