// Preparer is the store's side of two-phase commit: it runs the commands of a distributed
// transaction tentatively, and applies their changes once the transaction has committed.
//
// Between begin() and end(), commands run as usual, but their changes are not journaled and go only
// to the PrepareObserver. end() rolls them back within the same turn, so no client, replica or
// checkpoint ever sees them. Their dots stay reserved, and no clock covers them until commit().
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
};

class Preparer {
 public:
  explicit Preparer(ShardStore& store);
  ~Preparer();
  Preparer(const Preparer&) = delete;
  Preparer& operator=(const Preparer&) = delete;

  bool is_preparing() const { return undo_ != nullptr; }
  // REQUIRES: !is_preparing(), and end() is called in the same turn.
  void begin(PrepareObserver& observer);
  // Must be called before each access to a key. REQUIRES, here and below: is_preparing().
  void use(const object::Key& key);
  // Installs `entry`, which has the changes with these dots, as the key's until end(). Null
  // installs a copy of the key's current value, which must be a collection.
  void lend(const object::Key& key, OwnedEntry entry, const object::CausalContext& dots);
  void end();

  // Applies and publishes a change that this node or another one has prepared. It is idempotent.
  // Errors and preconditions are those of Merger::apply().
  runtime::Status commit(const object::Change& change);

 private:
  ShardStore& store_;
  StoreCore& core_;
  std::unique_ptr<UndoLog> undo_;  // null outside a prepare
};

}  // namespace quorate::storage
