// ElementPrefetch: brings the elements that a batch of commands names to hand before they run.
//
// To find an element in a large collection takes five dependent reads: of the lowest branch's
// numbers, of its child, of that block's header, of its slots, of the element. Each is started for
// all commands before the next one, so that the cache misses overlap. Thread: the shard's. Nothing
// may change from add() to run().
#pragma once

#include <boost/container/small_vector.hpp>
#include <string_view>

#include "quorate/storage/value/collection.h"

namespace quorate::storage {

class ElementPrefetch {
 public:
  // `entry` may be null. In a small collection there is nothing to gain.
  void add(const Entry* entry, std::string_view name);
  void run();

 private:
  struct Search : ElementTree::Search {
    unsigned child = 0;

    const ElementBlock* leaf() const { return static_cast<const ElementBlock*>(branch->at[child]); }
  };

  boost::container::small_vector<Search, 128> searches_;
};

}  // namespace quorate::storage
