// Cursors keeps the rows of FT.AGGREGATE or FT.HYBRID with WITHCURSOR until they are read.
//
// A cursor lives on the shard that has run its aggregation. Its id is random, and FT.CURSOR looks
// for it on all shards and nodes. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/engine/shard_env.h"

#include "search/base/argument_reader.h"
#include "search/base/value.h"

namespace quorate::redis::search {

// The limits of docs/reference/limits.md, for each shard.
inline constexpr size_t kCursorsPerIndexMax = 128;
inline constexpr size_t kCursorBytesMax = size_t{512} << 20;
inline constexpr uint64_t kCursorIdleMaxMs = 300'000;

// How the rows of an aggregation get the values that no step has needed. Each row names its key
// under kKeyProperty until then.
struct DeferredLoad {
  static constexpr std::string_view kKeyProperty{"\0key", 4};

  std::vector<std::string> args;  // an FT.AGGREGATE that lacks only the keys
  uint64_t user = 0;              // Request::restricted_as
  coordinator::QuorumChoice quorums = {};
};

struct Cursor {
  std::string index;
  std::shared_ptr<const DeferredLoad> load;  // null if the rows are complete
  std::deque<Row> rows;
  uint64_t total = 0;
  size_t rows_per_read = 1000;
  uint64_t idle_ms = kCursorIdleMaxMs;
  uint64_t user = 0;  // Request::restricted_as
  size_t bytes = 0;   // The rows had this size when the cursor was opened.
};

// Consumes the options that follow WITHCURSOR. Throws a Refusal.
Cursor parse_cursor_options(ArgumentReader& in);

class Cursors {
 public:
  explicit Cursors(ShardEnv& env) : env_(env) {}

  // Returns the id of the new cursor. Throws a Refusal beyond a limit.
  uint64_t open(Cursor cursor);
  // Returns null if the user has no such cursor here. Otherwise its idle time starts again.
  Cursor* use(uint64_t id, uint64_t user);
  // Does nothing if the cursor is closed already.
  void close(uint64_t id);
  void close_if(const std::function<bool(const Cursor&)>& is_obsolete);

 private:
  struct Open {
    Cursor cursor;
    std::unique_ptr<runtime::Timer> idle_timer = nullptr;
  };

  ShardEnv& env_;
  std::map<uint64_t, Open> open_;
  size_t bytes_ = 0;
};

}  // namespace quorate::redis::search
