// Preparer makes the changes of commands tentative, in one of two ways. Both begin and end within
// one turn, so no client, replica or checkpoint ever sees a change that is rolled back.
//
// A *prepare* is the store's side of two-phase commit. Between begin() and end(), commands run as
// usual, but their changes are not journaled and go only to the PrepareObserver. end() rolls them
// back. Their dots stay reserved, and no clock covers them until commit().
//
// A *speculation* is expected to succeed. Its changes are journaled and announced by will_write()
// as usual, and only the subscribers of local changes get them late, from keep_speculation().
// undo_speculation() leaves no trace in the journal or the slot clocks.
//
// The store owns it. Thread: the shard's.
#pragma once

#include <memory>

#include "quorate/object/change.h"
#include "quorate/runtime/error.h"
#include "quorate/storage/store/store_core.h"
#include "quorate/storage/store/store_feed.h"

namespace quorate::storage {

class ShardStore;

// Collects the changes of a prepare through changed(), and knows those of the transaction's earlier
// commands.
class PrepareObserver : public StoreSubscriber {
 public:
  // Called before the key is used. The observer may merge earlier changes of it, or lend() it.
  virtual void used(const object::Key& key) = 0;
  // Called during the rollback with the entry that the key had at the end of the prepare.
  virtual void rolled_back(const object::Key& key, OwnedEntry entry) = 0;
  // Called during the rollback after each step that restores the key or one of its elements.
  virtual void restored(const object::Key& /*key*/) {}
};

class Preparer {
 public:
  explicit Preparer(ShardStore& store);
  ~Preparer();
  Preparer(const Preparer&) = delete;
  Preparer& operator=(const Preparer&) = delete;

  bool is_preparing() const { return undo_ != nullptr; }
  // Whether a prepare or a speculation is under way.
  bool is_tentative() const { return core_.has_undo_log(); }
  // Must be called before each access to a key. REQUIRES: is_tentative().
  void use(const object::Key& key);

  // REQUIRES: !is_tentative().
  void begin(PrepareObserver& observer);
  // Installs `entry`, which has the changes with these dots, as the key's until end(). Null
  // installs a copy of the key's current value, which must be a collection. REQUIRES:
  // is_preparing().
  void lend(const object::Key& key, OwnedEntry entry, const object::CausalContext& dots);
  void end();

  // Applies and publishes a change that this node or another one has prepared. It is idempotent.
  // Errors and preconditions are those of Merger::apply().
  runtime::Status commit(const object::Change& change);

  // One of the other two must follow in the same turn. REQUIRES: !is_tentative(), and no command
  // flushes keys meanwhile.
  void begin_speculation();
  void keep_speculation();
  void undo_speculation();

 private:
  class Speculation;

  void stop_speculating();

  ShardStore& store_;
  StoreCore& core_;
  std::unique_ptr<UndoLog> undo_;             // null outside a prepare
  std::unique_ptr<Speculation> speculation_;  // The next speculation reuses its memory.
};

}  // namespace quorate::storage
