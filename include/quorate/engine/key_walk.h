// KeyWalk visits every key of one database on one shard, or of some of its slots, in order. It is
// the scan behind SCAN and KEYS, and does a bounded amount of work in each turn.
//
// Keys are ordered by position, which is (slot, hash prefix) as one number and is the same on all
// shards. A key's position does not depend on other keys, so a walk can resume where another one
// ended. Entries in memory and rows on disk form one sequence, in which an entry, even a tombstone,
// hides its row.
//
// The guarantee is that of SCAN in Redis: a walk that has reached position p has visited every key
// below p that existed throughout the walk, even if the key moved between memory and disk meanwhile
// (key_walk.cc explains how). A key that was removed during the walk may be visited, but none that
// was removed before it. A damaged row has no readable name.
//
// Thread: the shard's. The ShardEnv must outlive the walk.
// See docs/internals/storage.md. Source: Redis 7.2 SCAN.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/engine/scan_cursor.h"
#include "quorate/object/slot_set.h"
#include "quorate/runtime/async.h"
#include "quorate/runtime/error.h"
#include "quorate/storage/store/memory/cold_reader.h"
#include "quorate/storage/store/shard_store.h"
#include "quorate/storage/value/stored_object.h"

namespace quorate::redis {

class ShardEnv;

// The position of a key in the order. It fits into a cursor (scan_cursor.h).
using Position = uint64_t;
inline constexpr unsigned kSlotBits = 14;
inline constexpr unsigned kScanPassBits = 5;  // They follow the position (scan_pass.h).
inline constexpr unsigned kPrefixBits = kCursorPlaceBits - kSlotBits - kScanPassBits;
inline constexpr unsigned kDroppedBits = 64 - kPrefixBits;
inline constexpr Position kWalkEnd = static_cast<Position>(object::kSlots) << kPrefixBits;

constexpr Position slot_begin(unsigned slot) { return static_cast<Position>(slot) << kPrefixBits; }
constexpr Position position_of(uint16_t slot, uint64_t hash) {
  return slot_begin(slot) | hash >> kDroppedBits;
}
constexpr uint16_t slot_of(Position position) {
  return static_cast<uint16_t>(position >> kPrefixBits);
}
constexpr Position position_in(uint64_t cursor) { return place_in(cursor) >> kScanPassBits; }
constexpr uint64_t cursor_at_slot(unsigned slot) {
  return cursor_at_beginning(slot_begin(slot) << kScanPassBits);
}
// The lowest hash at `position`.
constexpr uint64_t hash_of(Position position) { return position << kDroppedBits; }

class KeyWalk {
 public:
  // Is called for each key, and must not change the store. The keys of one disk read come in no
  // particular order.
  using Visit = std::move_only_function<void(Position position, std::string_view name,
                                             storage::ElementType type)>;
  using Done = std::move_only_function<void(runtime::Result<Position> reached)>;

  struct Range {
    uint16_t db = 0;
    Position from = 0;
    // The walk ends soon after it has visited `keys_max` keys or examined `places_max` entries,
    // including tombstones and expired keys. It always completes a position and always advances.
    // Both limits must be at least 1.
    uint64_t keys_max = UINT64_MAX;
    uint64_t places_max = UINT64_MAX;
    const object::SlotSet* slots = nullptr;  // must outlive the walk; null: all
    bool fails_on_damage = false;            // otherwise a damaged row is skipped
  };

  KeyWalk(ShardEnv& env, Range range, Visit visit);

  // Returns the position below which all keys have been visited, or an error that says what could
  // not be read.
  runtime::Async<runtime::Result<Position>> run();
  // Runs a walk for a caller that is no coroutine. `done` may be called before this returns.
  static void start(ShardEnv& env, Range range, Visit visit, Done done);

 private:
  struct Found {
    uint64_t hash = 0;
    uint64_t expiry_ms = 0;
    bool tombstone = false;
    storage::ElementType type{};
    std::string name;
  };
  // The part of a slot with cold keys that is being read.
  struct Stretch {
    std::vector<Found> before;  // in memory when the read began, tombstones included
    std::vector<Found> rows;
    Position end = 0;
  };

  enum class SliceEnd : uint8_t { walk_ended, budget_spent, cold_keys };

  SliceEnd walk_slice();
  void walk_resident(uint16_t slot, size_t& budget);
  Stretch begin_stretch();
  runtime::Async<runtime::Status> read_rows(Stretch& stretch);
  runtime::Status add_rows(const std::vector<storage::ColdResult>& results, Stretch& stretch);
  void visit_stretch(const Stretch& stretch);
  bool visible(uint16_t slot, const Found& found) const;
  void visit_key(Position position, std::string_view name, storage::ElementType type);
  bool satisfied() const { return visited_ >= range_.keys_max || seen_ >= range_.places_max; }
  size_t wanted() const;

  ShardEnv& env_;
  storage::ShardStore& store_;
  Range range_;
  Visit visit_;
  Position position_;
  uint64_t visited_ = 0;  // keys
  uint64_t seen_ = 0;     // cells and rows
};

}  // namespace quorate::redis
