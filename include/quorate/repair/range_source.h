// RangeSource serves the ranges of this shard's keys to other replicas (range_messages.h).
//
// A response carries about one page of elements, and is sent only once its content is in the
// journal. The source keeps no state for a transfer; the requester drives it. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "quorate/repair/range_messages.h"
#include "quorate/repair/replica_access.h"

namespace quorate::repair {

class RangeSource {
 public:
  struct Settings {
    size_t page_bytes = 128u << 10;  // measured by the elements' size in memory
  };
  struct Statistics {
    uint64_t requests = 0, elements_sent = 0;
    uint64_t bytes = 0;  // size of the requests and their responses
  };

  // Registers PeerService::ranges on the bulk lane.
  // REQUIRES: everything that `parts` refers to outlives this object.
  RangeSource(const RepairParts& parts, Settings settings);
  RangeSource(const RangeSource&) = delete;
  RangeSource& operator=(const RangeSource&) = delete;

  const Statistics& statistics() const { return statistics_; }

 private:
  void serve(const object::NodeId& from, std::string_view body, cluster::PeerCalls::Reply reply);
  uint64_t incarnation() const;
  std::string respond(const object::Key& key, const RangeRequest& request);

  const RepairParts parts_;
  const Settings settings_;
  const uint64_t incarnation_;
  Statistics statistics_;
};

}  // namespace quorate::repair
