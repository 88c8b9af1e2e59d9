// LiveIndex keeps an Index equal to the keys of its shard.
//
// It builds the index by a walk over all keys, cold ones included. A write only marks its key as
// dirty, and the key is read and indexed later: at the end of the turn, or else before the next
// query. Thread: the shard's. Functions that do work must be called within the Worker's fiber.
#pragma once

#include <boost/unordered/unordered_flat_set.hpp>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/engine/key_walk.h"

#include "search/index/index.h"
#include "search/shard/worker.h"

namespace quorate::redis::search {

class LiveIndex {
 public:
  // `db` is the stored number of database 0.
  LiveIndex(Worker& worker, std::shared_ptr<const Definition> definition, uint16_t db);

  const std::shared_ptr<const Definition>& definition() const { return definition_; }
  Index& index() { return index_; }
  object::Key key_of(std::string_view name) const {
    return worker_.env().placement().key(name, db_);
  }
  object::Key key_of(const Document& document) const {
    return object::Key::in_slot(document.slot, document.key, db_, worker_.env().hash_seed());
  }

  void mark_dirty(std::string_view key);
  // Marks all keys of the slot.
  void mark_dirty(uint16_t slot);
  bool has_dirty_keys() const { return !dirty_.empty() || has_dirty_slots_; }
  bool is_dirty(const object::Key& key) const {
    return dirty_.contains(key.name) || dirty_slots_.contains(key.slot);
  }

  // The fraction of the keys that the build has passed.
  double progress() const { return static_cast<double>(position_) / static_cast<double>(kWalkEnd); }
  bool is_built() const { return position_ == kWalkEnd; }
  bool is_building() const { return !is_built() && read_error_.empty(); }
  // Indexes all keys that are dirty or have expired by now. If a read has failed since the last
  // call, it throws a Refusal, and the build starts again.
  void refresh();
  // The same for some keys, so that its time does not depend on the other writes.
  void refresh(const WordSet& keys);
  // Does a bounded amount of background work. Returns whether there is more.
  bool work();

  // A dropped index gets no more changes, and may have been freed.
  bool is_dropped() const { return is_dropped_; }
  void drop() { is_dropped_ = true; }

  // The keys that have a value which their field cannot index, and so are left out.
  const std::set<std::string, std::less<>>& failed_keys() const { return failed_keys_; }
  const std::string& last_failure() const { return last_failure_; }
  const std::string& last_failed_key() const { return last_failed_key_; }
  size_t memory_bytes() const { return index_.memory_bytes() + key_bytes_; }

 private:
  struct KeyHash : std::hash<std::string_view> {
    using is_transparent = void;
  };

  void index_dirty_keys();
  void report_read_error();
  void mark_keys_of_dirty_slots();
  void build_some();
  std::vector<object::Key> copies_of(std::span<const std::string> names) const;
  void index_keys(std::span<const std::string> names);
  void set_failure(std::string_view key, const std::string& failure);

  Worker& worker_;
  Pace pace_;
  const std::shared_ptr<const Definition> definition_;
  const uint16_t db_;
  Index index_;
  Position position_ = 0;  // The build has passed all keys before this position.
  boost::unordered_flat_set<std::string, KeyHash, std::equal_to<>> dirty_;
  object::SlotSet dirty_slots_;
  bool has_dirty_slots_ = false, is_dropped_ = false;
  std::set<std::string, std::less<>> failed_keys_;
  size_t key_bytes_ = 0;  // of `dirty_` and `failed_keys_`
  std::string last_failure_, last_failed_key_;
  std::string read_error_;  // The build pauses until a query has reported it.
};

}  // namespace quorate::redis::search
