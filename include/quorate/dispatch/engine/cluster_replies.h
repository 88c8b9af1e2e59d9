// ClusterReplies: one view of the cluster and what CLUSTER SLOTS, SHARDS and NODES say of it.
//
// The replies are large and every client library asks for them, so each is made once, when it is
// first asked for, and shared by all shards. They name the first healthy member of each preference
// list first: the one to send commands to. Thread: any; making a reply takes a lock, which nothing
// on the path of data commands does. Source: Redis 7.2 cluster.c.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <tuple>

#include "quorate/cluster/cluster_view.h"

namespace quorate::redis {

class ClusterReplies {
 public:
  using View = std::shared_ptr<const cluster::ClusterView>;
  using Text = std::shared_ptr<const std::string>;

  explicit ClusterReplies(View view) : view_(std::move(view)) {}

  const cluster::ClusterView& view() const { return *view_; }
  const View& shared_view() const { return view_; }

  struct Asker {
    bool resp3 = false;
    bool tls = false;  // then ports are those for TLS
    // Where it reached this node, which counts until the node knows where others do.
    std::string_view own_ip = {};
  };
  // Whole replies, encoded.
  Text slots(const Asker& asker) const;
  Text shards(const Asker& asker) const;
  Text nodes(const Asker& asker) const;

 private:
  enum class Kind : uint8_t { slots, shards, nodes };
  using Key = std::tuple<Kind, bool, bool, std::string>;  // as Asker has them

  Text made(Kind kind, const Asker& asker) const;

  const View view_;
  mutable std::mutex mutex_;
  mutable std::map<Key, Text> texts_;
};

}  // namespace quorate::redis
