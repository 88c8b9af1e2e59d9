// Gossip disseminates the member list and the cluster settings, and detects failed members
// (docs/internals/membership.md, "Gossip").
//
// The failure detector is SWIM (Das, Gupta, Motivala, DSN 2002) with the refinements of Lifeguard
// (Dadgar, Phillips, Currey, 2018): a node that misses acks distrusts itself and probes more
// slowly; a suspicion times out sooner the more members confirm it; and a suspected member is
// notified first.
//
// Invariants: only a member itself raises its incarnation number, and liveness never changes the
// member list. "Suspected" and "dead" are this node's local view. Messages may be lost, duplicated
// and reordered; each one is self-contained.
//
// Thread: the thread of the loop. Times are in microseconds.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "quorate/cluster/member_list.h"
#include "quorate/runtime/loop.h"
#include "quorate/runtime/random.h"

namespace quorate::cluster {

// The state of a member. For equal incarnation numbers, a later value overrides an earlier one.
enum class Liveness : uint8_t {
  alive,
  returning,  // self-reported: it accepts writes, but has not caught up since it started
  impaired,   // self-reported: it cannot store anything at present, or is shutting down
  suspected,
  dead,
};
std::string_view liveness_text(Liveness liveness);

class GossipTransport {
 public:
  virtual ~GossipTransport() = default;
  // Sends on a best-effort basis and never blocks. A message that cannot be sent now may be
  // dropped.
  virtual void send(const object::NodeId& to, std::string message) = 0;
};

class GossipObserver {
 public:
  virtual ~GossipObserver() = default;
  // Called when records in Gossip::members() have been added or changed.
  virtual void members_changed() = 0;
  virtual void liveness_changed(const object::NodeId& member, Liveness liveness) = 0;
  // Called when another node has marked this node as `left`.
  virtual void removed() = 0;
  // Decides whether to merge the member list of a node that is not a member into ours.
  virtual bool admits(const object::NodeId& /*stranger*/, std::span<const Member> /*theirs*/,
                      std::span<const Setting> /*their_settings*/) {
    return true;
  }
};

struct GossipSettings {
  uint64_t probe_interval_us = 1'000'000;
  uint64_t probe_timeout_us = 500'000;  // after this, indirect probes are sent
  uint64_t doubt_timeout_us = 400'000;  // for the ack of a member reported by doubt()
  unsigned indirect_probes = 3;
  uint64_t round_interval_us = 200'000;  // between gossip rounds, while rumors are queued
  unsigned round_peers = 3;
  unsigned retransmit_factor = 4;  // a rumor is sent this × log10(members) times
  // The minimum suspicion timeout is this × log10(members) probe intervals; it applies when enough
  // members confirm the suspicion. The maximum is six times as long.
  unsigned suspicion_factor = 4;
  uint64_t exchange_interval_us = 60'000'000;
  uint64_t reconnect_interval_us = 1'000'000;  // between probes of members that seem gone
  size_t news_bytes_max = 4096;                // per message
};

class Gossip {
 public:
  struct Parts {
    runtime::Loop& loop;
    runtime::Random& random;
    GossipTransport& transport;
    GossipObserver& observer;
  };
  struct Statistics {
    uint64_t sent = 0, received = 0, malformed = 0, probes_failed = 0;
    uint64_t refutations = 0;  // how often other members have suspected this node
  };

  // `members` includes this node. `incarnation` must exceed every incarnation number that this node
  // has used; putting the start counter into the upper 32 bits achieves that. REQUIRES: `own` is no
  // worse than impaired, and the parts outlive the result.
  static std::unique_ptr<Gossip> make(Parts parts, const GossipSettings& settings,
                                      MemberList members, const object::NodeId& self,
                                      uint64_t incarnation, Liveness own = Liveness::alive);
  virtual ~Gossip() = default;

  // Starts probing, and exchanges member lists with a few members to learn what this node missed.
  virtual void start() = 0;
  virtual void receive(const object::NodeId& from, std::string_view message) = 0;
  // Reports a sign that the member may be down: its connection closed, or requests to it get no
  // response. The member is probed at once, directly and indirectly, and is suspected if no ack
  // arrives. It is safe to call this repeatedly.
  virtual void doubt(const object::NodeId& member) = 0;
  // Sets this node's liveness and broadcasts it at once. REQUIRES: `own` is no worse than impaired.
  virtual void set_own_liveness(Liveness own) = 0;
  // Exchanges member lists with a node, which need not be a member. This is how a node joins.
  virtual void exchange_with(const object::NodeId& peer) = 0;
  // Merges and disseminates a record that this node has changed. The record needs a higher version.
  virtual void announce(const Member& record) = 0;
  virtual void announce(const Setting& record) = 0;
  // Does the same, but sends the setting to all members at once, as it does a member's record.
  virtual void announce_urgently(const Setting& record) = 0;

  virtual const MemberList& members() const = 0;
  // Returns `alive` for an unknown node.
  virtual Liveness liveness(const object::NodeId& member) const = 0;
  // Returns Lifeguard's local health multiplier. 0 is healthy, and each point lengthens the time
  // between probes by one probe interval.
  virtual unsigned health() const = 0;
  virtual const Statistics& statistics() const = 0;
};

}  // namespace quorate::cluster
