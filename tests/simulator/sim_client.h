// SimClient is a connection to a simulated cluster that sends pipelines and collects their replies.
//
// Thread: the simulator's one. The cluster outlives it.
#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <vector>

#include "quorate/protocol/resp/reply_reader.h"

#include "simulator/sim_cluster.h"

namespace quorate::sim {

class SimClient {
 public:
  using Replies = std::vector<std::string>;

  SimClient(SimCluster& cluster, unsigned node)
      : world_(cluster.world()), wire_(cluster.connect_to_next_shard(node)) {}

  void send(const std::vector<redis::Words>& requests) {
    std::string bytes;
    for (const redis::Words& words : requests) bytes += redis::encode_request(words);
    expected_ += requests.size();
    SimNode::send(*wire_, bytes);
  }
  bool has_all_replies() {
    while (const size_t size = redis::reply_bytes(wire_->to_client)) {
      replies_.push_back(wire_->to_client.substr(0, size));
      wire_->to_client.erase(0, size);
    }
    return replies_.size() >= expected_;
  }
  // Waits for the replies to all requests that were sent, but no longer than a minute.
  Replies replies() {
    world_.run_until([&] { return has_all_replies(); }, world_.now_us() + 60 * kSecond);
    return take_replies();
  }
  // Takes the replies that has_all_replies() has found.
  Replies take_replies() {
    expected_ = 0;
    return std::exchange(replies_, {});
  }
  Replies pipeline(const std::vector<redis::Words>& requests) {
    send(requests);
    return replies();
  }
  // Returns the reply, or an empty string if none comes.
  std::string run(const redis::Words& request) {
    const Replies all = pipeline({request});
    return all.empty() ? "" : all.front();
  }
  bool is_closed() const { return wire_->ended; }
  // Takes the messages that have arrived without a request.
  Replies messages() {
    has_all_replies();
    return std::exchange(replies_, {});
  }

 private:
  SimWorld& world_;
  std::shared_ptr<redis::Wire> wire_;
  Replies replies_;
  size_t expected_ = 0;
};

}  // namespace quorate::sim
