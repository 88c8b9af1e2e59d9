// NodeIdHash hashes node ids for tables.
//
// Thread: pure functions.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstring>
#include <string_view>

#include "quorate/object/codec.h"
#include "quorate/object/dot.h"

namespace quorate::cluster {

// Node ids are random, so any eight of their bytes make a good hash.
struct NodeIdHash {
  size_t operator()(const object::NodeId& id) const {
    size_t hash = 0;
    std::memcpy(&hash, id.data(), sizeof hash);
    return hash;
  }
};

}  // namespace quorate::cluster
