#include "regions/region_context.h"

#include <algorithm>
#include <ranges>

#include "quorate/engine/dispatch_env.h"
#include "quorate/object/wire.h"
#include "quorate/runtime/mutants.h"

namespace quorate::redis {
namespace {

// Each region may have its own passwords, whose hashes are the words that begin with '#'.
uint64_t digest_of_texts(const cluster::SharedTexts& texts) {
  uint64_t digest = 1;
  for (const auto& [name, text] : texts) {
    digest = XXH3_64bits_withSeed(name.data(), name.size(), digest);
    for (const auto word : std::views::split(text, ' ')) {
      if (!word.empty() && word.front() != '#')
        digest = XXH3_64bits_withSeed(word.data(), word.size(), digest);
    }
  }
  return digest;
}

}  // namespace

const std::shared_ptr<const RegionRoutes>& RegionContext::routes() {
  if (std::exchange(routes_version_, view().version()) != view().version()) {
    routes_ = RegionRoutes::of(view(), env_.shards());
  }
  return routes_;
}

runtime::Result<RegionDescription> RegionContext::describe() {
  const cluster::RegionSettings& settings = env_.settings().region;
  if (view().yet_to_join() || view().self() == cluster::ClusterView::kNobody ||
      routes() == nullptr) {
    return runtime::fail("the node has not joined its cluster");
  }
  if (identity().stage == cluster::RegionIdentity::Stage::none) {
    return runtime::fail(
        "the store is not a region yet: all its nodes must be up and have the directives region "
        "and "
        "region-link, and it must not be a replica");
  }
  const std::string owners = wire::encode(wire::rest(settings.owners));
  const storage::StoreSettings& limits = store().settings();
  return RegionDescription{
      .configured_name = settings.name.empty() ? identity().name : settings.name,
      .state = view().regions(),
      .databases = env_.settings().databases,
      .database_map = view().databases().setting({}).value,
      .evicts = limits.eviction.policy != storage::EvictionPolicy::noeviction &&
                (limits.memory_bytes_max != 0 || limits.disk_bytes_max != 0),
      .replaces_keys = view().followed() || view().load(),
      .owners_digest = XXH3_64bits(owners.data(), owners.size()),
      .wall_ms = wall_ms(),
      .routes = routes(),
      .data_format = view().data_format(),
      .users_digest = digest_of_texts(*view().users()),
      .indexes_digest = digest_of_texts(*view().search_indexes()),
      .colocation = env_.placement().state()};
}

LinkRequest RegionContext::request(LinkService service, std::string_view body) const {
  const std::string& name = env_.settings().region.name;
  return {service, name.empty() ? identity().name : name, *actors().actor(store().shape().actor),
          env_.shard(), body};
}

void RegionContext::after_commit(runtime::Task task) {
  delayed_.push_back(
      {store().journal().end_position(), store().log().open_transactions(), std::move(task)});
}

void RegionContext::end_turn() {
  const std::vector<uint64_t>& open = store().log().open_transactions();
  while (!delayed_.empty()) {
    Delayed& first = delayed_.front();
    if (!first.transactions.empty() &&
        !runtime::mutant(runtime::Mutant::open_transaction_sent_to_region)) {
      if (std::ranges::find_first_of(open, first.transactions) != open.end()) return;
      // The markers that end them must be in the journal, too. One sync serves all these tasks.
      for (Delayed& each : delayed_) {
        if (std::ranges::find_first_of(open, each.transactions) != open.end()) break;
        if (!std::exchange(each.transactions, {}).empty()) {
          each.position = store().journal().end_position();
        }
      }
    }
    if (first.position > env_.scheduler().releasable_position()) return;
    runtime::Task task = std::move(first.task);
    delayed_.pop_front();
    task();
  }
}

}  // namespace quorate::redis
