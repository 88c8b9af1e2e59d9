// These are the messages of the links between regions. A frame is the argument of DYN.LINK, and its
// reply is a bulk string. Replies come in any order. Within a region, a request and its response
// travel as PeerService::region.
//
//   reply    = id varint, response
//   response = 1 and the body, or 0 and the reason of the refusal
//
// Decoded views point into the input. Thread: values.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/object/dot.h"
#include "quorate/object/wire.h"
#include "quorate/runtime/error.h"

namespace quorate::redis {

// The numbers are sent between releases, so they never change.
enum class LinkService : uint8_t {
  // The body is the digest of the routes that the sender knows, and the response is a
  // RegionDescription. The shard that has the connection responds, whatever the target is.
  hello = 0,
  // A batch of changes (object/change.h). The empty response says that they have committed.
  changes = 1,
  // Pub/Sub messages: whether the channel is a shard channel, then channel and text, both sized.
  messages = 2,
  // Slot clocks (repair::encode_compare). The response has one AuditResult for each.
  audit = 3,
  heartbeat = 4,  // a LinkHeartbeat
  // These carry the messages of PeerService::pull_slot_batch, ranges and pull_slot.
  pages = 5,
  ranges = 6,
  coverage = 7,
  // The keys that clients have used, as in PeerService::use_report. The response is empty.
  uses = 8,

  // The following are accepted only from the own region.

  // The response is the shard's RegionStats.
  stats = 128,
  wait = 129,  // a LinkWait
  // A SlotSet, which the receiving replica pulls from the sender.
  pull = 130,
};

enum class AuditResult : uint8_t {
  covered,  // The region has committed all changes of the clock.
  pulling,  // It is fetching those that it lacks.
  lacking,  // It lacks some, and cannot fetch them now.
};

// One shard of one node.
struct LinkEndpoint {
  object::NodeId node{};
  uint64_t shard = 0;
  friend auto operator<=>(const LinkEndpoint&, const LinkEndpoint&) = default;
};

struct LinkRequest {
  LinkService service = LinkService::hello;
  std::string_view region;
  object::Actor actor;
  uint64_t shard = 0;
  std::string_view body;

  LinkEndpoint sender() const { return {actor.node, shard}; }
  void fields(this auto& self, auto& io) {
    io(self.service, self.region, self.actor, self.shard, wire::rest(self.body));
  }
};

struct LinkFrame {
  uint64_t id = 0;
  LinkEndpoint target;
  std::string_view request = {};

  void fields(this auto& self, auto& io) {
    constexpr uint8_t kVersion = 1;
    io(wire::tag(kVersion), self.id, self.target.node, self.target.shard, wire::rest(self.request));
  }
};

struct LinkHeartbeat {
  uint64_t sender_routes = 0, receiver_routes = 0;  // their digests
  // The receiver has all changes of the sending shard before this Unix time, but for these slots.
  uint64_t time_ms = 0;
  object::SlotSet behind;

  void fields(this auto& self, auto& io) {
    io(wire::fixed(self.sender_routes), wire::fixed(self.receiver_routes),
       wire::fixed(self.time_ms), self.behind);
  }
};

// The empty response says that the region has all changes of these slots so far.
struct LinkWait {
  std::string_view region;
  uint64_t timeout_us = 0;
  object::SlotSet slots;

  void fields(this auto& self, auto& io) { io(self.region, self.timeout_us, self.slots); }
};

using LinkResponse = runtime::Result<std::string_view>;
// The response is valid only during the call.
using LinkDone = std::move_only_function<void(LinkResponse)>;

// Returns `bytes`, followed by the response.
std::string encode_link_response(const LinkResponse& response, std::string bytes = {});
LinkResponse decode_link_response(std::string_view bytes);
inline std::unexpected<runtime::Error> malformed_link_message() {
  return runtime::fail("a message of the link is malformed, or belongs to a later release");
}

// Shortens a text that another server has sent, and makes it safe for logs and INFO.
std::string printable_error(std::string_view text);

}  // namespace quorate::redis
