// The directives that name an eviction policy: that of the node, and those of single databases.
#include <algorithm>
#include <array>
#include <fmt/format.h>
#include <iterator>
#include <limits>

#include "quorate/config/config_directives.h"
#include "quorate/runtime/readable_numbers.h"

#include "config/config_types.h"

namespace quorate::server {
namespace {

// Error texts list them in the order of Redis.
constexpr std::array<std::string_view, 10> kEvictionPolicies{
    "volatile-lru", "volatile-lfu",   "volatile-random", "volatile-ttl",      "allkeys-lru",
    "allkeys-lfu",  "allkeys-random", "noeviction",      "volatile-adaptive", "allkeys-adaptive"};

runtime::Result<storage::EvictionPolicy> parse_eviction_policy(std::string_view text) {
  return parse_choice(text, kEvictionPolicies).transform([](size_t index) {
    return storage::eviction_policy_of(kEvictionPolicies.at(index)).value();
  });
}

// A later triple replaces an earlier one for the same database.
runtime::Status set_database_maxmemory(Config& config, Words words) {
  // The limits of all databases can be added without an overflow.
  constexpr uint64_t kBytesMax = uint64_t{1} << 47;
  std::vector<DatabaseMaxmemory>& limits = config.database_maxmemory;
  if (words.empty()) limits.clear();
  if (words.size() % 3 != 0)
    return runtime::fail("arguments must be triples of database, limit and policy");
  for (; !words.empty(); words = words.subspan(3)) {
    const auto db = parse_integer(words[0], 0, std::numeric_limits<uint16_t>::max());
    if (!db) return runtime::fail("the database: " + db.error().message);
    const auto bytes = parse_memory(words[1], 1, kBytesMax);
    if (!bytes) return runtime::fail("the limit: " + bytes.error().message);
    const auto policy = parse_eviction_policy(words[2]);
    if (!policy) return runtime::fail("the policy: " + policy.error().message);
    std::erase_if(limits, [&db](const DatabaseMaxmemory& limit) { return limit.db == *db; });
    limits.push_back({static_cast<uint16_t>(*db), *bytes, *policy});
  }
  return {};
}

std::string get_database_maxmemory(const Config& config) {
  std::vector<DatabaseMaxmemory> limits = config.database_maxmemory;
  std::ranges::sort(limits, {}, &DatabaseMaxmemory::db);
  std::string text;
  for (const DatabaseMaxmemory& limit : limits) {
    fmt::format_to(std::back_inserter(text), "{}{} {} {}", text.empty() ? "" : " ", limit.db,
                   limit.bytes, storage::name_of(limit.policy));
  }
  return text;
}

}  // namespace

void add_eviction_directives(std::vector<Directive>& table) {
  table.push_back(one_word("maxmemory-policy", &Config::maxmemory_policy,
                           join(kEvictionPolicies, ", "), kMutable | kShared,
                           "Which keys are evicted", parse_eviction_policy,
                           [](auto policy) { return std::string(storage::name_of(policy)); }));
  table.push_back({"database-maxmemory", "", "database bytes policy …",
                   kWords | kAccumulates | kMutable | kShared,
                   "Memory limits and eviction policies of single databases",
                   set_database_maxmemory, get_database_maxmemory});
}

std::optional<Contradiction> eviction_contradiction_in(const Config& config) {
  uint64_t bytes = 0;
  for (const DatabaseMaxmemory& limit : config.database_maxmemory) {
    bytes += limit.bytes;
    if (limit.db < config.databases) continue;
    return Contradiction{
        {"database-maxmemory", "databases"},
        fmt::format("there is no database {}: databases {}", limit.db, config.databases)};
  }
  if (config.maxmemory_bytes != 0 && bytes > config.maxmemory_bytes) {
    return Contradiction{
        {"database-maxmemory", "maxmemory"},
        fmt::format("the limits of the databases add up to {}, and maxmemory is {}",
                    runtime::readable_bytes(bytes),
                    runtime::readable_bytes(config.maxmemory_bytes))};
  }
  // An eviction removes the key from all regions, whatever limits they have.
  if (bytes != 0 && (!config.region.name.empty() || !config.region.links.empty())) {
    return Contradiction{{"database-maxmemory", "region"},
                         "the databases of a region cannot have limits of their own"};
  }
  return std::nullopt;
}

}  // namespace quorate::server
