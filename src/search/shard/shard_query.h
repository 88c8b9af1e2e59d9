// run_selection() computes the part (query/hits.h) of one shard for FT.SEARCH or FT.AGGREGATE.
//
// The matches are those of one moment, and it reads their values afterwards. If a key
// has changed meanwhile, a selection of the first results starts again, twice at most. The keys
// that have changed during the last run are matched and read again, so the values of each hit match
// the query. Errors: Refusal. Thread: the shard's, within the Worker's fiber.
#pragma once

#include <string>
#include <vector>

#include "search/query/matcher.h"
#include "search/query/selection.h"
#include "search/shard/live_index.h"

namespace quorate::redis::search {

// What one shard's share of a request works with.
struct ShardScope {
  Worker& worker;
  LiveIndex& live;
  Pace& pace;
  // Whether the request covers the slot, and its user may read the key.
  std::function<bool(uint16_t slot, std::string_view key)> sees;
  std::vector<ClauseProfile>* profile = nullptr;  // FT.PROFILE has it filled.
};

std::string run_selection(const Selection& selection, const ShardScope& scope);

}  // namespace quorate::redis::search
