// LostRows: the keys whose rows went with lost pages. They are not absent: nothing is known of
// them.
//
// They are kept as ranges, in a meta record that commits before a page without them takes the place
// of the lost one. Also known here: the keys at which a lost page was met (suspects), for the next
// writer to mend. Thread: any. See storage/lmdb_mending.h.
#pragma once

#include <atomic>
#include <optional>
#include <set>
#include <shared_mutex>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/storage/lmdb/row_store.h"

namespace quorate::storage {

class LostRows {
 public:
  struct Range {
    RowKey begin;
    RowKey end;  // the first one behind it
    bool operator==(const Range&) const = default;
  };
  using Ranges = std::vector<Range>;  // in order, apart from each other

  static constexpr std::string_view kRecord = "lost-rows";
  static std::string encode(const Ranges& ranges);
  static std::optional<Ranges> decode(std::string_view record);  // nothing: damaged

  Ranges ranges() const;
  void set(Ranges ranges);
  // The ranges with another one, or without the keys of a database's slot.
  static Ranges with(Ranges ranges, const Range& more);
  static Ranges without(const Ranges& ranges, uint16_t slot, uint16_t db);

  bool any() const { return any_.load(std::memory_order_acquire); }
  // The first lost key from `from` on and before `until`.
  std::optional<RowKey> first(const RowKey& from, const RowKey& until) const;
  bool contains(const RowKey& key) const;

  void suspect(const RowKey& key);
  std::set<RowKey> take_suspects();

 private:
  mutable std::shared_mutex mutex_;
  Ranges ranges_;
  std::atomic<bool> any_ = false;
  std::set<RowKey> suspects_;
  std::atomic<bool> suspicious_ = false;
};

RowKey key_behind(const RowKey& key);
RowKey key_before(const RowKey& key);

}  // namespace quorate::storage
