// Domains describes the failure domains (zones and hosts) of the members. It decides which members
// may replicate the same slot, and what share of all replicas each member should get.
//
// A zone gets as few replicas of a slot as possible: one, if there are at least N zones. The same
// applies to the hosts within a zone. A host name is scoped to its zone, so the limits nest and the
// allowed sets form a matroid. Choosing greedily in order of preference is therefore optimal.
//
// Thread: any, since the object is immutable.
#pragma once

#include <vector>

#include "quorate/cluster/ring.h"

namespace quorate::cluster {

class Domains {
 public:
  // REQUIRES: all `members` have tokens.
  Domains(const std::vector<RingMember>& members, unsigned replicas);

  unsigned replicas() const { return replicas_; }
  // Whether a slot that has replicas on `held` may have another one on `candidate`. REQUIRES:
  // `candidate` is not in `held`.
  template <class Places>
  bool admits(const Places& held, Ring::Place candidate) const {
    unsigned in_zone = 0, on_host = 0;
    for (const Ring::Place place : held) {
      in_zone += zone_of_[place] == zone_of_[candidate];
      on_host += host_of_[place] == host_of_[candidate];
    }
    return in_zone < zone_limit_ && on_host < host_limit_;
  }
  // Returns the number of slot replicas that each member should get. It is proportional to the
  // member's weight, as far as the per-slot limits of members, hosts and zones allow.
  std::vector<double> shares() const;

 private:
  struct Group {
    std::vector<Ring::Place> members;
    double places_max = 0;
  };
  std::vector<Group> groups() const;

  unsigned replicas_;
  unsigned zone_limit_ = 1, host_limit_ = 1;
  std::vector<uint16_t> zone_of_, host_of_;
  std::vector<double> weights_;
};

}  // namespace quorate::cluster
