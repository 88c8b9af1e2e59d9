// ElementPrefetch loads the elements that a batch of commands names into the CPU cache, before the
// commands run.
//
// Finding an element in a large collection takes five dependent reads: the numbers of the lowest
// branch, its child pointer, that block's header, its slots, and the element. Each step is started
// for all commands before the next one, so that the cache misses overlap. Thread: the shard's.
// REQUIRES: no collection changes between add() and run().
#pragma once

#include <boost/container/small_vector.hpp>
#include <string_view>

#include "quorate/storage/value/collection.h"

namespace quorate::storage {

class ElementPrefetch {
 public:
  // `entry` may be null. Small collections are skipped, because they gain nothing.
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
