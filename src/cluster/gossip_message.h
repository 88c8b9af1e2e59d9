// GossipMessage is the wire format of gossip. There is one message type with several kinds, and
// every kind can piggyback news.
//
// A message is encoded as a format byte, the kind and then the fields, with numbers as varints. The
// decoder validates all input, and rejects the whole message if its kind or format is unknown.
// Thread: plain values without shared state.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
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
};

// Returns an incarnation number of at least `least` with which a node can report `own` as its
// liveness. `returning` is encoded as `impaired` with marker bits in the incarnation number, so
// that older releases understand the rumor and forward it intact.
uint64_t incarnation_for(Liveness own, uint64_t least);

std::string encode_gossip(const GossipMessage& message);
std::optional<GossipMessage> decode_gossip(std::string_view bytes);

}  // namespace quorate::cluster
