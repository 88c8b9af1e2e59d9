// ShardSearch is the search service of one shard: its indexes, its cursors, and the worker that
// runs queries and indexing in slices. The FT.* commands find it through the engine.
//
// Without an index it costs a branch per turn. Thread: the shard's. Source: RediSearch 2.10.
// See docs/internals/search.md.
#pragma once

#include <memory>

#include "quorate/cluster/shared_texts.h"

namespace quorate::redis {

class CommandTable;
class ShardEngine;

namespace search {
class Catalog;
class Cursors;
class SetIndexes;
class Worker;
}  // namespace search

class ShardSearch {
 public:
  // The engine must outlive this object.
  explicit ShardSearch(ShardEngine& engine);
  ~ShardSearch();
  ShardSearch(const ShardSearch&) = delete;
  ShardSearch& operator=(const ShardSearch&) = delete;

  // Applies the definitions of a new cluster view. REQUIRES: the engine has its database map.
  void take(std::shared_ptr<const cluster::SharedTexts> definitions);
  // Whether searches here would have to wait for the build of an index.
  bool is_building() const;
  bool has_work() const { return has_work_; }
  // Works for about a millisecond. REQUIRES: has_work(), recovery has ended, and no command runs.
  void run_slice();

  // ---- for the commands
  search::Worker& worker() { return *worker_; }
  const search::Catalog& catalog() const { return *catalog_; }
  search::Cursors& cursors() { return *cursors_; }
  search::SetIndexes& sets() { return *sets_; }

 private:
  bool work();

  bool has_work_ = false;
  std::unique_ptr<search::Worker> worker_;
  std::unique_ptr<search::Catalog> catalog_;
  std::unique_ptr<search::Cursors> cursors_;
  std::unique_ptr<search::SetIndexes> sets_;
};

void register_search_commands(CommandTable& table);

}  // namespace quorate::redis
