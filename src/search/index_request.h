// run_on_index() runs a command that reads an index, by scatter-gather: every shard of every leader
// computes a part for its slots, and the shard that was asked combines the parts. A node that has
// leases on all slots computes all parts itself.
//
// Other nodes get the same command with Definition::id in the place of the index's name. So all
// parts come from the same definition, even while FT.ALTER or an alias spreads. A request fails
// rather than leave out a slot or use an index that is not built, and is repeated if it may have
// seen a part of a transaction (isolation_check.h). Thread: the shard's.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>

#include "quorate/search/shard_search.h"

#include "search/shard/shard_query.h"

namespace quorate::redis::search {

struct IndexPlan {
  uint64_t timeout_ms = kTimeoutDefaultMs;
  // FT.INFO clears this. It then waits for no build, and always runs on all nodes.
  bool is_query = true;
  // Both run within a Worker's fiber and may throw a Refusal. The first runs on all shards at once.
  std::function<std::string(const ShardScope&)> compute_part;
  std::function<void(std::span<const std::string> parts, ReplyWriter&, Pace&)> combine;
  // If `combine` has written nothing, this replies instead, outside of the fiber.
  std::function<void(Finish)> follow_up = {};
  // The other nodes get this as an additional argument, unless it is empty.
  std::string_view last_argument = {};
};

// Parses the request, whose second argument names the index. Throws a Refusal.
using Planner = std::function<IndexPlan(ShardSearch&, const std::shared_ptr<const Definition>&,
                                        const Request&)>;
// Returns the error for an index that does not exist.
using MissingIndexError = std::string (&)(std::string_view name);

void run_on_index(CommandContext& context, Planner planner, MissingIndexError missing);
// The same for a request that a command makes by itself. It throws nothing.
void request_from_index(ShardSearch& search, const Request& request, Planner planner,
                        Finish finish);

SearchDefaults search_defaults(ShardSearch& search, const Definition& definition);
// The planners of FT.SEARCH and FT.AGGREGATE.
Planner search_planner();
Planner aggregation_planner();

// The error of FT.SEARCH and FT.AGGREGATE.
std::string no_such_index(std::string_view name);
// The handler of a command that consists of run_on_index().
template <auto& Plan, MissingIndexError Missing = no_such_index>
void index_command(CommandContext& context) {
  run_on_index(context, Plan, Missing);
}

// Writes the values of a result as a map.
void write_row(ReplyWriter& reply, const Row& row);
// Writes the reply of FT.SEARCH and FT.AGGREGATE. `write_rows` writes `rows` results, each of which
// has `resp2_elements` elements in RESP2, and one in RESP3.
void write_results(ReplyWriter& reply, uint64_t total, size_t rows, size_t resp2_elements,
                   const std::function<void()>& write_rows);

}  // namespace quorate::redis::search
