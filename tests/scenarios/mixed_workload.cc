#include "scenarios/mixed_workload.h"

#include <fmt/format.h>
#include <map>
#include <utility>

#include "redis/reply_text.h"

namespace quorate::sim {
namespace {

constexpr size_t kCachedHashes = 60;
constexpr uint64_t kMixedCacheBytes = 400 << 10;

// Returns the number of fields that it has found.
constexpr const char* kCacheScript = R"(
  local fields = redis.call('hlen', KEYS[1])
  if fields == 0 then
    redis.call('hset', KEYS[1], 'body', string.rep('x', 12000))
    redis.call('expire', KEYS[1], 3600)
  end
  redis.call('hincrby', KEYS[1], 'hits', 1)
  return fields)";

}  // namespace

MixedWorkload::MixedWorkload(SimCluster& cluster, runtime::Random& random)
    : cluster_(cluster), random_(random), was_cached_(kCachedHashes) {
  storage::StoreSettings& settings = cluster.options().store;
  settings.memory_bytes_max = cluster.node(0).shards()[0].store->memory_bytes() + kMixedCacheBytes;
  settings.eviction.policy = storage::EvictionPolicy::volatile_lru;
  for (unsigned node = 0; node < cluster.size(); ++node) {
    if (cluster.node(node).running()) cluster.node(node).apply(settings);
  }
}

MixedWorkload::Request MixedWorkload::next(const std::string& shared_hash) {
  const std::string name = fmt::format("added_{}_", additions_.size());
  const uint64_t kind = random_.below(60);
  if (kind == 0) return add({{"ACL", "SETUSER", name}}, {{"ACL", "USERS"}, name});
  if (kind == 1) {
    const std::string code =
        fmt::format("#!lua name={0}\nredis.register_function('{0}', function() end)", name);
    return add({{"FUNCTION", "LOAD", code}}, {{"FUNCTION", "LIST"}, name});
  }
  if (kind == 2) {
    return add({{"FT.CREATE", name, "PREFIX", "1", "cached", "SCHEMA", "hits", "NUMERIC"}},
               {{"FT._LIST"}, name});
  }
  if (kind < 40) return use_cache();
  return add({{"DYN.QUORUM", "W", "1"}, {"HSET", shared_hash, name, "0"}, {"RESET"}},
             {{"HKEYS", shared_hash}, name});
}

MixedWorkload::Request MixedWorkload::add(std::vector<redis::Words> commands, Addition addition) {
  additions_.push_back(std::move(addition));
  return {std::move(commands), [this, index = additions_.size() - 1](Outcome outcome, const auto&) {
            additions_[index].outcome = outcome;
            return std::string();
          }};
}

MixedWorkload::Request MixedWorkload::use_cache() {
  const size_t number = random_.below(kCachedHashes);
  const auto check = [this, number](Outcome outcome, const std::string& reply) -> std::string {
    if (outcome != Outcome::acknowledged) return {};
    const bool is_absent = reply == redis::integer(0);
    if (is_absent && was_cached_[number]) ++evictions_;
    was_cached_[number] = true;
    return is_absent || reply == redis::integer(2) ? "" : "a cached hash has lost a field";
  };
  return {{{"EVAL", kCacheScript, "1", fmt::format("cached{}", number)}}, check};
}

std::string MixedWorkload::check_final_state() {
  for (unsigned node = 0; node < cluster_.size(); ++node) {
    std::map<redis::Words, std::string> replies;
    for (const auto& [query, name, outcome] : additions_) {
      if (!replies.contains(query)) replies[query] = cluster_.run(node, query);
      const bool is_there = replies[query].contains(name);
      if (outcome != (is_there ? Outcome::refused : Outcome::acknowledged)) continue;
      return fmt::format("{} of node {} {} {}", query.front(), node,
                         is_there ? "has the refused" : "lacks the acknowledged", name);
    }
  }
  return {};
}

}  // namespace quorate::sim
