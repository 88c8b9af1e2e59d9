#include "quorate/search/shard_search.h"

#include <utility>
#include <vector>

#include "quorate/engine/shard_engine.h"
#include "quorate/storage/store/removal/key_pools.h"

#include "search/command_lists.h"
#include "search/shard/catalog.h"
#include "search/shard/cursors.h"
#include "search/vector_set/set_indexes.h"

namespace quorate::redis {

ShardSearch& search_of(const CommandContext& context) { return engine_of(context).search(); }

ShardSearch::ShardSearch(const Parts& parts)
    : parts_(parts),
      worker_(std::make_unique<search::Worker>(parts.env, has_work_, [this] { return work(); })),
      catalog_(std::make_unique<search::Catalog>(parts.env, *worker_)),
      cursors_(std::make_unique<search::Cursors>(parts.env)),
      sets_(std::make_unique<search::SetIndexes>(parts.env, *worker_)) {}

// A suspended fiber is unwound first, while what it refers to still exists.
ShardSearch::~ShardSearch() { worker_.reset(); }

void ShardSearch::take(std::shared_ptr<const cluster::SharedTexts> definitions) {
  catalog_->take(std::move(definitions));
  cursors_->close_if(
      [this](const search::Cursor& cursor) { return !catalog_->indexes().contains(cursor.index); });
}

bool ShardSearch::is_building() const { return catalog_->is_building(); }

bool ShardSearch::work() {
  const bool sets_have_more = sets_->work();
  const bool catalog_has_more = catalog_->work();
  std::vector<uint64_t> bytes = sets_->bytes_by_database();
  bytes[catalog_->database()] += catalog_->memory_bytes();
  worker_->env().store().pools().set_index_bytes(std::move(bytes));
  return sets_have_more || catalog_has_more;
}

void ShardSearch::run_slice() { worker_->run_slice(); }

void register_search_commands(CommandTable& table) {
  for (const auto specs :
       {search::index_commands(), search::info_commands(), search::search_commands(),
        search::aggregate_commands(), search::hybrid_commands(), search::config_commands(),
        search::profile_commands(), search::spellcheck_commands(), search::word_list_commands()}) {
    table.add({.name = "search"}, acl_category::kSearch, specs);
  }
  for (CommandSpec spec : search::similarity_commands()) {
    spec.type = &table.types().of(storage::ElementType::vector_set);
    table.add({.name = "vector_set"}, 0, {&spec, 1});
  }
  for (CommandSpec spec : search::suggestion_commands()) {
    spec.type = &table.types().of(storage::ElementType::suggestions);
    table.add({.name = "suggestion"}, acl_category::kSearch, {&spec, 1});
  }
}

}  // namespace quorate::redis
