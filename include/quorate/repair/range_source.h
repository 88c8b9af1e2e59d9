// RangeSource: serves the ranges of this shard's keys to other replicas (range_messages.h), and
// knows which nodes can take a key in that way.
//
// A response has about one page of elements. It leaves once the journal has what it says. Nothing
// is remembered of a transfer: the requester paces it. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <set>
#include <string>
#include <string_view>

#include "quorate/repair/range_messages.h"
#include "quorate/repair/replica_access.h"

namespace quorate::repair {

class RangeSource {
 public:
  struct Settings {
    size_t page_bytes = 128u << 10;  // as the elements are in memory
    bool enabled = true;             // false: as an older release, for tests of mixed clusters
  };
  struct Statistics {
    uint64_t requests = 0, elements_sent = 0;
    uint64_t bytes = 0;  // of the requests and their responses
  };

  // Serves PeerService::ranges on the bulk lane from now on. REQUIRES: the parts outlive it.
  RangeSource(const RepairParts& parts, Settings settings);
  RangeSource(const RangeSource&) = delete;
  RangeSource& operator=(const RangeSource&) = delete;

  // Finds out whether the node is of an older release. Until then it counts as none: such a node
  // refuses a batch with an announcement as malformed, and tries again.
  void on_connected(const object::NodeId& node);
  storage::ShardStore::Ranges ranges_for(const object::NodeId& node) const;

  const Statistics& statistics() const { return statistics_; }

 private:
  void serve(std::string_view body, cluster::PeerCalls::Reply reply);
  std::string respond(const object::Key& key, const RangeRequest& request);

  const RepairParts parts_;
  const Settings settings_;
  const uint64_t incarnation_;
  std::set<object::NodeId> older_;
  Statistics statistics_;
};

}  // namespace quorate::repair
