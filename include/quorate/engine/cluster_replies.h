// ClusterReplies is one view of the cluster together with its replies to CLUSTER SLOTS, SHARDS and
// NODES.
//
// The replies are large and every client library requests them, so each is built on first use and
// shared by all shards. For each slot they list first the first healthy member of its preference
// list, to which clients should send commands.
//
// Cluster clients give each node one role. So a single leader is shown as a master with replicas,
// and with several leaders a node that redirects clients lists no replicas.
//
// Thread: any. Getting a reply takes a mutex, which no data command does. Source: Redis 7.2
// cluster.c.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "quorate/cluster/cluster_view.h"

namespace quorate::redis {

// Returns the member whose replica CLUSTER NODES shows this node to be, or null.
const cluster::ClusterView::Node* listed_master(const cluster::ClusterView& view);

class ClusterReplies {
 public:
  using View = std::shared_ptr<const cluster::ClusterView>;
  using Text = std::shared_ptr<const std::string>;

  explicit ClusterReplies(View view) : view_(std::move(view)) {}

  const cluster::ClusterView& view() const { return *view_; }
  const View& shared_view() const { return view_; }

  struct Requester {
    bool resp3 = false;
    bool tls = false;  // The reply has the TLS ports.
    // The address at which the client reached this node. It is used until the node knows its own.
    std::string_view own_ip = {};
    bool redirects = false;  // EngineSettings::redirects
    cluster::EndpointType endpoint_type = cluster::EndpointType::ip;
  };
  // These return complete replies in RESP.
  Text slots(const Requester& requester) const;
  Text shards(const Requester& requester) const;
  Text nodes(const Requester& requester) const;
  // Returns the lines of CLUSTER NODES for the members that are shown as replicas of `master`.
  std::vector<std::string> replicas(cluster::ClusterView::Place master,
                                    const Requester& requester) const;

 private:
  enum class Kind : uint8_t { slots, shards, nodes };
  // A key has the fields of Requester.
  using Key = std::tuple<Kind, bool, bool, std::string, bool, cluster::EndpointType>;

  Text cached(Kind kind, const Requester& requester) const;

  const View view_;
  mutable std::mutex mutex_;
  mutable std::map<Key, Text> texts_;
};

}  // namespace quorate::redis
