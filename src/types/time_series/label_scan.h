// scan_labels() runs one round of a query by labels on all shards of this node
// (docs/internals/time-series.md, "Labels"). Thread: any shard's.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/engine/shard_env.h"
#include "quorate/object/slot_set.h"
#include "quorate/runtime/error.h"

#include "types/time_series/label_query.h"

namespace quorate::redis {
class ShardEngine;
}

namespace quorate::redis::series {

// With LATEST, the first two rounds return pairs for the next one, because the source of a series
// may be on any shard.
enum class Round : char {
  versions = 'v',      // It returns Matches without rows, whose labels are (source, destination).
  open_buckets = 'o',  // It returns the pairs (destination, encoded sample).
  rows = 'r',
};

// The first byte of each part of a round's result.
enum class PartTag : char {
  match = 'm',
  pairs = 'p',          // They have the encoding of labels.
  index_version = 'i',  // It is LabelIndex::Found::version of one shard.
};
using Parts = runtime::Result<std::vector<std::string>>;

struct LabelScan {
  LabelQuery query;
  uint16_t db = 0;
  std::optional<object::SlotSet> slots = {};  // none: all
  // The round of the rows first waits for the transactions that are committing on the shard.
  bool awaits_intents = false;
};

// A task with this prefix shows the prepared changes of a transaction. It needs
// cluster::kTransactionFormat.
std::string task_prefix_for(uint64_t transaction_id);
// `task` is that prefix if any, the byte of a Round, and the pairs that the round before has
// returned.
void scan_labels(ShardEngine& engine, LabelScan scan, std::string_view task,
                 std::function<void(Parts)> done);

}  // namespace quorate::redis::series
