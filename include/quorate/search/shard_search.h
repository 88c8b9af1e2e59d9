// ShardSearch is the search service of one shard: its indexes, its cursors, and the worker that
// runs queries and indexing in slices. The FT.* commands find it through search_of().
//
// Without an index it costs a branch per turn. Thread: the shard's. Source: RediSearch 2.10.
// See docs/internals/search.md.
#pragma once

#include <memory>

#include "quorate/cluster/shared_texts.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/engine/sharded.h"

namespace quorate::redis {

class AclUsers;
class CommandTable;
class SessionTable;

namespace search {
class Catalog;
class Cursors;
class SetIndexes;
class Worker;
}  // namespace search

class ShardSearch {
 public:
  struct Parts {  // all must outlive it
    DispatchEnv& env;
    const AclUsers& users;
    SessionTable& sessions;
    Sharded<ShardSearch> all;
  };

  explicit ShardSearch(const Parts& parts);
  ~ShardSearch();
  ShardSearch(const ShardSearch&) = delete;
  ShardSearch& operator=(const ShardSearch&) = delete;

  // Applies the definitions of a new cluster view. REQUIRES: the shard has its database map.
  void take(std::shared_ptr<const cluster::SharedTexts> definitions);
  // Whether searches here would have to wait for the build of an index.
  bool is_building() const;
  bool has_work() const { return has_work_; }
  // Works for about a millisecond. REQUIRES: has_work(), recovery has ended, and no command runs.
  void run_slice();

  // ---- for the commands
  DispatchEnv& env() const { return parts_.env; }
  const AclUsers& users() const { return parts_.users; }
  SessionTable& sessions() const { return parts_.sessions; }
  const Sharded<ShardSearch>& all() const { return parts_.all; }
  search::Worker& worker() { return *worker_; }
  const search::Catalog& catalog() const { return *catalog_; }
  search::Cursors& cursors() { return *cursors_; }
  search::SetIndexes& sets() { return *sets_; }

 private:
  bool work();

  const Parts parts_;
  bool has_work_ = false;
  std::unique_ptr<search::Worker> worker_;
  std::unique_ptr<search::Catalog> catalog_;
  std::unique_ptr<search::Cursors> cursors_;
  std::unique_ptr<search::SetIndexes> sets_;
};

ShardSearch& search_of(const CommandContext& context);
void register_search_commands(CommandTable& table);

}  // namespace quorate::redis
