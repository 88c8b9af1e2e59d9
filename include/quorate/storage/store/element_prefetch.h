// ElementPrefetch loads the elements that a batch of commands names into the CPU cache, before the
// commands run.
//
// Finding an element takes up to six dependent reads: the collection, the numbers of the lowest
// branch, its child pointer, that block's header, its slots, and the element. Each step is started
// for all commands before the next one, so that the cache misses overlap. Thread: the shard's.
// REQUIRES: between add() and run(), no collection changes and the names stay valid.
#pragma once

#include <boost/container/small_vector.hpp>
#include <string_view>

#include "quorate/storage/value/collection.h"

namespace quorate::storage {

class ElementPrefetch {
 public:
  // `entry` may be null.
  void add(const Entry* entry, std::string_view name);
  void run();

 private:
  struct Wanted {
    const Collection* elements = nullptr;
    std::string_view name;
  };
  struct Search : ElementTree::Search {
    unsigned child = 0;

    const ElementBlock* leaf() const { return static_cast<const ElementBlock*>(branch->at[child]); }
  };

  void begin_search(const Wanted& wanted);

  boost::container::small_vector<Wanted, 128> wanted_;
  boost::container::small_vector<Search, 128> searches_;
};

}  // namespace quorate::storage
