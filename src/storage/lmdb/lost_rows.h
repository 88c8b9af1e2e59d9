// LostRows tracks the keys whose rows were on lost pages. Their state is unknown, which is not the
// same as absent.
//
// The keys are stored as ranges in a meta record, which is committed before the lost page is
// replaced. The class also collects *suspects*: keys whose access hit a lost page, for the next
// writer to repair. Thread: any. See lmdb_tree.h and lost_pages.h.
#pragma once

#include <atomic>
#include <optional>
#include <set>
#include <shared_mutex>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/object/wire.h"
#include "quorate/storage/lmdb/row_store.h"

namespace quorate::storage {

class LostRows {
 public:
  struct Range {
    RowKey begin;
    RowKey end;  // exclusive

    void fields(this auto& self, auto& io) {
      for (auto* key : {&self.begin, &self.end}) io(key->slot, key->db, wire::fixed(key->hash));
    }
    bool operator==(const Range&) const = default;
  };
  using Ranges = std::vector<Range>;  // sorted and disjoint

  static constexpr std::string_view kRecord = "lost-rows";
  using Record = wire::List<Range>;

  Ranges ranges() const;
  void set(Ranges ranges);
  // with() adds a range, and without() removes the keys of (slot, db).
  static Ranges with(Ranges ranges, const Range& more);
  static Ranges without(const Ranges& ranges, uint16_t slot, uint16_t db);

  bool any() const { return any_.load(std::memory_order_acquire); }
  // Returns the first lost key in [from, until).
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

RowKey key_after(const RowKey& key);
RowKey key_before(const RowKey& key);

}  // namespace quorate::storage
