// GossipMessage is the wire format of gossip. There is one message type with several kinds, and
// every kind can piggyback news.
//
// Thread: plain values without shared state.
#pragma once

#include <cstdint>
#include <vector>

#include "quorate/cluster/gossip.h"
#include "quorate/cluster/member.h"

namespace quorate::cluster {

// One node's claim about the liveness of a member.
struct LivenessRumor {
  object::NodeId about{};
  Liveness liveness = Liveness::alive;
  uint64_t incarnation = 0;
  object::NodeId from{};  // the accuser, or the member itself if it reports its own state

  friend bool operator==(const LivenessRumor&, const LivenessRumor&) = default;

  // A refutation needs a higher incarnation number.
  void fields(this auto& self, auto& io) {
    uint8_t code = self.liveness_code();
    io(self.about, wire::up_to(code, kLivenessCodeMax),
       wire::up_to(self.incarnation, UINT64_MAX - 1), self.from);
    if constexpr (wire::Reads<decltype(io)>) self.set_liveness_code(code);
  }
  static constexpr uint8_t kLivenessCodeMax = 3;
  uint8_t liveness_code() const;
  void set_liveness_code(uint8_t code);
};

struct News {
  std::vector<LivenessRumor> liveness;
  std::vector<Member> members;
  std::vector<Setting> settings;

  friend bool operator==(const News&, const News&) = default;
};

struct GossipMessage {
  enum class Kind : uint8_t {
    news = 1,           // carries only news
    probe = 2,          // requests an ack with `sequence`
    probe_request = 3,  // requests a probe of `target`, and an ack or nack with `sequence`
    ack = 4,
    nack = 5,            // the sender is up, but `target` did not respond to it
    exchange = 6,        // the sender's list; requests the receiver's unless `digest` matches
    exchange_reply = 7,  // the response to an exchange
  };
  Kind kind = Kind::news;
  uint64_t sequence = 0;    // probe, probe_request, ack, nack
  object::NodeId target{};  // probe, probe_request: the member being probed
  uint64_t digest = 0;      // of the sender's member list
  News news;                // exchange: the full member list and all liveness beliefs

  friend bool operator==(const GossipMessage&, const GossipMessage&) = default;

  void fields(this auto& self, auto& io) {
    constexpr uint8_t kFormat = 1;
    io(wire::tag(kFormat), wire::up_to(self.kind, Kind::exchange_reply), self.sequence, self.target,
       wire::fixed(self.digest), self.news.liveness, self.news.members, self.news.settings);
    io.require(self.kind >= Kind::news);
  }
};

// Returns an incarnation number of at least `least` with which a node can report `own` as its
// liveness. `returning` is encoded as `impaired` with marker bits in the incarnation number, so
// that older releases understand the rumor and forward it intact.
uint64_t incarnation_for(Liveness own, uint64_t least);

}  // namespace quorate::cluster
