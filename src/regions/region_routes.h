// RegionRoutes says which shard of which node leads each slot of a region. Another region addresses
// its requests with it, so the node that receives them forwards them without decoding.
//
//   routes = shards varint, the members' actors, { run length varint, member's index varint } …
//
// The digest changes when a leader changes and when any member restarts. Thread: any, since the
// object is immutable.
#pragma once

#include <algorithm>
#include <array>
#include <memory>
#include <string>
#include <vector>

#include "quorate/cluster/cluster_view.h"

#include "regions/link_messages.h"

namespace quorate::redis {

class RegionRoutes {
 public:
  // Returns null if some slot has no leader.
  static std::shared_ptr<const RegionRoutes> of(const cluster::ClusterView& view, size_t shards);
  // Returns null if the bytes are malformed.
  static std::shared_ptr<const RegionRoutes> decode(std::string_view bytes);

  const std::string& encoded() const { return encoded_; }
  uint64_t digest() const { return digest_; }
  // The shards that lead some slot.
  const std::vector<LinkEndpoint>& endpoints() const { return endpoints_; }
  // Returns an index into endpoints().
  size_t endpoint_of(uint16_t slot) const { return endpoint_of_[slot]; }
  const std::vector<object::Actor>& members() const { return members_; }

 private:
  std::string encoded_;
  uint64_t digest_ = 0;
  std::vector<object::Actor> members_;
  std::vector<LinkEndpoint> endpoints_;
  std::array<uint16_t, object::kSlots> endpoint_of_{};
};

}  // namespace quorate::redis
