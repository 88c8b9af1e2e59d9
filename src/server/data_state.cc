#include "server/data_state.h"

#include <array>
#include <string_view>
#include <utility>

#include "quorate/cluster/database_map.h"
#include "quorate/cluster/shared_texts.h"
#include "quorate/object/key.h"

#include "server/each_shard.h"

namespace quorate::server {
namespace {

template <class... Numbers>
uint64_t hash_numbers(Numbers... numbers) {
  const std::array<uint64_t, sizeof...(Numbers)> all{numbers...};
  return XXH3_64bits(all.data(), sizeof all);
}

uint64_t state_of_keys(const storage::ShardStore& store) {
  uint64_t state = 0;
  for (unsigned next = store.shape().shard; next < object::kSlots; next += store.shape().shards) {
    const auto slot = static_cast<uint16_t>(next);
    const object::CausalContext clock = store.clocks().clock(slot);
    for (const auto& run : clock.runs())
      state += hash_numbers(slot, std::to_underlying(run.actor), run.first, run.last);
    state += hash_numbers(slot, store.clocks().ranges(slot));
  }
  return state;
}

uint64_t state_of_definitions(const cluster::MemberList& members) {
  uint64_t state = 0;
  const auto add = [&state](std::string_view text) {
    state = XXH3_64bits_withSeed(text.data(), text.size(), state);
  };
  // The clocks of two different nodes may be equal.
  for (const auto& [id, member] : members.members()) add(object::node_id_text(id));
  for (const auto kind : {cluster::TextKind::function_library, cluster::TextKind::search_index}) {
    for (const auto& [name, text] : cluster::shared_texts_of(members, kind)) {
      add(name);
      add(text);
    }
  }
  const cluster::Setting* const databases = members.setting(cluster::kDatabasesSetting);
  if (databases != nullptr) add(databases->value);
  return state;
}

}  // namespace

uint64_t data_state(const ShardThreads& shards, const cluster::MemberList& members) {
  if (members.size() > 1) return 0;
  uint64_t state = state_of_definitions(members);
  for (const auto& shard : shards) state += state_of_keys(shard->store());
  return state;
}

runtime::Async<uint64_t> collect_data_state(runtime::Loop& control, const ShardThreads& shards,
                                            const cluster::MemberList& members) {
  if (members.size() > 1) co_return 0;
  uint64_t state = state_of_definitions(members);
  const auto compute = [](ShardThread& shard, auto done) { done(state_of_keys(shard.store())); };
  const auto of_shards = co_await on_each_shard<uint64_t>(control, shards, compute).all();
  for (const uint64_t of_keys : of_shards) state += of_keys;
  co_return state;
}

}  // namespace quorate::server
