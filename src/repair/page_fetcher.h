// PageFetcher sends a shard's fetch requests to other replicas, many of them in one message.
// Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <utility>
#include <vector>

#include "quorate/repair/replica_access.h"
#include "quorate/repair/slot_messages.h"

namespace quorate::repair {

class PageFetcher {
 public:
  // Receives the encoded page.
  using Done = std::move_only_function<void(cluster::PeerCalls::Response)>;
  // Requests of slots with a lower rank are sent first.
  using Rank = std::function<uint64_t(uint16_t slot)>;
  // Requests to an unreachable node fail without being sent.
  using IsReachable = std::function<bool(const object::NodeId&)>;

  // REQUIRES: `parts` outlives this object.
  PageFetcher(const RepairParts& parts, Rank rank, IsReachable is_reachable)
      : parts_(parts), rank_(std::move(rank)), is_reachable_(std::move(is_reachable)) {}

  // Queues a request. A later flush() sends it.
  void fetch(const object::NodeId& from, FetchRequest request, Done done);
  void flush();

 private:
  struct Fetch {
    FetchRequest request;
    Done done;
    uint64_t rank = 0;
  };
  struct Peer {
    std::vector<Fetch> waiting;
    unsigned in_flight = 0;  // messages
  };

  void send_batch(const object::NodeId& id, Peer& peer);
  void on_batch_response(Peer& peer, std::vector<Fetch> fetches,
                         cluster::PeerCalls::Response response);

  const RepairParts& parts_;
  const Rank rank_;
  const IsReachable is_reachable_;
  std::map<object::NodeId, Peer> peers_;
};

}  // namespace quorate::repair
