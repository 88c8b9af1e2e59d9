// UndoLog records how to reverse the changes of one prepare or speculation (preparer.h).
//
// An entry that is replaced is kept as it is, and the rollback hands its successor to the observer.
// For a collection that is changed in place, the earlier state of each changed element is kept, and
// for a string the earlier expiry. Thread: the shard's.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <boost/unordered/unordered_flat_set.hpp>
#include <cstdint>
#include <string>
#include <vector>

#include "quorate/object/key.h"
#include "quorate/storage/store/slot_clocks.h"
#include "quorate/storage/value/entry.h"

namespace quorate::storage {

class StoreCore;
class PrepareObserver;

class UndoLog {
 public:
  enum class Kind : uint8_t { prepare, speculation };

  UndoLog(StoreCore& core, PrepareObserver& observer, Kind kind)
      : core_(core), observer_(observer), kind_(kind) {}

  Kind kind() const { return kind_; }
  // The number of records and slots that the log has memory for.
  size_t capacity() const { return undo_.capacity() + clocks_.bucket_count(); }

  // Whether the key's original entry is kept, so that its further changes need no record.
  bool has_replaced(const object::Key& key) const { return replaced_.contains(key.id()); }

  // Must be called before each access to the key.
  void use(const object::Key& key);
  // Records that an absent key has got an entry.
  void note_new(const object::Key& key) { note_replaced(key, nullptr, false); }
  // Records that the key's entry `before` has been replaced.
  void note_replaced(const object::Key& key, OwnedEntry before, bool was_dirty);
  // Records that an element is about to change. `before` is null if it is new.
  void note_element(const object::Key& key, const Entry& entry, std::string_view id,
                    const EntryState* before);

  // Records that the expiry of a string is about to change. Its entry may grow, but not shrink.
  void note_expiry(const object::Key& key, const Entry& entry);

  // Reverses all recorded changes, resets the slot clocks, and empties the log.
  void roll_back();
  // Empties the log, and so makes the changes final.
  void forget();

 private:
  enum class Part : uint8_t { entry, element, expiry };
  struct Undo {
    std::string name;
    uint64_t hash = 0;
    uint16_t slot = 0, db = 0;
    OwnedEntry entry = nullptr;  // the replaced entry, if there was one
    bool was_dirty = false;
    Part part = Part::entry;
    std::string id, payload;
    EntryState state{Form::tombstone};  // the element's earlier state
    EntryState head{};                  // the earlier state of an entry that is changed in place
  };

  Undo& undo(const object::Key& key);
  Undo& undo_in_place(const object::Key& key, const Entry& entry, Part part);
  void roll_back(Undo& of);
  void roll_back_entry(const object::Key& key, Undo& of);
  void roll_back_element(const object::Key& key, const Undo& of);
  void roll_back_head(const object::Key& key, const Undo& of);

  StoreCore& core_;
  PrepareObserver& observer_;
  const Kind kind_;
  boost::unordered_flat_map<uint16_t, SlotClocks::Mark> clocks_;  // of the slots that are used
  std::vector<Undo> undo_;
  // Keys whose entry was replaced, by hash and database. Their later changes need no undo record.
  boost::unordered_flat_set<uint64_t> replaced_;
};

}  // namespace quorate::storage
