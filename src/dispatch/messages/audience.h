// An Audience is the set of nodes that are to get a Pub/Sub message. It may be *everyone*, which
// includes the nodes that are not known yet.
//
// A node is represented by a hash of its ID. If two hashes collide, both nodes get what one of them
// wants. Thread: any; these are plain values.
#pragma once

#include <algorithm>
#include <boost/container/flat_map.hpp>
#include <cstdint>
#include <vector>

#include "quorate/cluster/node_id.h"
#include "quorate/object/codec.h"

namespace quorate::redis {

class Audience {
 public:
  static Audience everyone() {
    Audience all;
    all.is_everyone_ = true;
    return all;
  }

  bool is_everyone() const { return is_everyone_; }
  bool empty() const { return !is_everyone_ && nodes_.empty(); }
  bool contains(const object::NodeId& node) const {
    return is_everyone_ || std::ranges::contains(nodes_, hash_of(node));
  }
  void add(const object::NodeId& node) {
    if (!contains(node)) nodes_.push_back(hash_of(node));
  }

  void encode(object::ByteWriter& out) const {
    out.varint(is_everyone_ ? 0 : 1 + nodes_.size());
    for (const uint32_t node : nodes_) out.varint(node);
  }
  static Audience decode(object::ByteReader& in) {
    Audience audience;
    uint64_t left = in.varint();
    audience.is_everyone_ = left == 0;
    for (; left > 1 && in.ok(); --left)
      audience.nodes_.push_back(static_cast<uint32_t>(in.varint()));
    return audience;
  }

 private:
  friend class AudienceEnds;

  static uint32_t hash_of(const object::NodeId& node) {
    return static_cast<uint32_t>(cluster::NodeIdHash()(node));
  }

  bool is_everyone_ = false;
  std::vector<uint32_t> nodes_;
};

// Remembers, for each node, the number after the last MessageStream entry whose audience contains
// that node.
class AudienceEnds {
 public:
  // Sets the number of every node in `audience` to `end`. REQUIRES: `end` never decreases.
  void note(const Audience& audience, uint64_t end) {
    if (audience.is_everyone_) {
      of_everyone_ = end;
      of_nodes_.clear();
    }
    for (const uint32_t node : audience.nodes_) of_nodes_[node] = end;
  }
  uint64_t of(const object::NodeId& node) const {
    const auto at = of_nodes_.find(Audience::hash_of(node));
    return at == of_nodes_.end() ? of_everyone_ : at->second;
  }

 private:
  uint64_t of_everyone_ = 0;
  boost::container::flat_map<uint32_t, uint64_t> of_nodes_;
};

}  // namespace quorate::redis
