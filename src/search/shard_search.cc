#include "quorate/search/shard_search.h"

#include <utility>

#include "quorate/cluster/data_format.h"

#include "search/command_lists.h"
#include "search/shard/catalog.h"
#include "search/shard/cursors.h"

namespace quorate::redis {

ShardSearch::ShardSearch(ShardEngine& engine)
    : worker_(
          std::make_unique<search::Worker>(engine, has_work_, [this] { return catalog_->work(); })),
      catalog_(std::make_unique<search::Catalog>(engine, *worker_)),
      cursors_(std::make_unique<search::Cursors>(engine)) {}

// A suspended fiber is unwound first, while what it refers to still exists.
ShardSearch::~ShardSearch() { worker_.reset(); }

void ShardSearch::take(std::shared_ptr<const cluster::SharedTexts> definitions) {
  catalog_->take(std::move(definitions));
}

void ShardSearch::run_slice() { worker_->run_slice(); }

void register_search_commands(CommandTable& table) {
  // Since Redis 8, its modules have the version of the server.
  static constexpr ModuleInfo kModule{"search", 8'08'00, cluster::kModuleTypesFormat};
  table.add_module(kModule);
  for (const auto specs : {search::index_commands(), search::info_commands(),
                           search::search_commands(), search::aggregate_commands()}) {
    table.add({.name = "search"}, acl_category::kSearch, specs);
  }
}

}  // namespace quorate::redis
