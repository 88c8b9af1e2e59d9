// ShardChanges: which keys of a shard have changed since they were sent to the servers that
// replicate the cluster, and the commands that repeat it there.
//
// What is sent is the state, not the command that made it: so changes that other nodes have made,
// or merged, count as well, and a key that changes often is sent once for many changes. The
// commands of a batch are those of one moment of the shard. The next batch follows when the last
// one was taken in; meanwhile changes add up here.
//
//   shard                          shard 0 (through change_sources.h)
//   hear() … send() ── Batch ────> ReplicationStream
//                  <── taken() ───
//
// Copies. While the keys are copied for a new follower it is unknown which changes its copy has. So
// lists and streams, whose changes must not be repeated twice, are sent as a whole then, large ones
// at the end.
//
// A large collection that must be sent as a whole is postponed, and then sent by a KeyTransfer: one
// key at a time and one piece in each batch, but not during a copy or while replicas are behind.
//
// Thread: the shard's.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "quorate/object/key.h"
#include "quorate/object/slot_set.h"
#include "quorate/psync/master/key_commands.h"
#include "quorate/psync/master/key_transfer.h"
#include "quorate/storage/store/change_observer.h"

namespace quorate::redis {

class ShardEngine;

class ShardChanges {
 public:
  struct Part {
    uint16_t db = 0;  // as it is stored
    KeyCommands commands = {};
  };
  struct Batch {
    std::vector<Part> parts;
    std::vector<uint16_t> flushed;  // databases of which keys were flushed
    bool lost = false;              // slots have gone to other nodes
    size_t bytes = 0;
  };
  using Send = std::function<void(Batch)>;

  // From now on, of these slots. Any number of them may be at work.
  ShardChanges(ShardEngine& engine, const object::SlotSet& slots, Send send);
  ~ShardChanges();
  ShardChanges(const ShardChanges&) = delete;
  ShardChanges& operator=(const ShardChanges&) = delete;

  // Before the change is stored (storage::HearWrite).
  void hear(storage::RecordType type, const object::Key& key, std::string_view element);
  // The last batch was taken in.
  void taken();

  bool copying() const { return copying_; }
  void begin_copy();
  void end_copy();
  // No pieces are sent while this is set. Changes still are.
  void pause_pieces(bool paused);
  // A copy of the key lacks what RDB 9 leaves out.
  void note_details(const object::Key& key);
  // Notes every key of the database. False if some are not in memory.
  bool note_all(uint16_t db);

 private:
  struct Change : KeyChanges {
    bool loading = false;  // is read from disk, and sent then
  };
  using Changes = std::unordered_map<std::string, Change>;
  struct Transfer {
    std::string id;
    KeyTransfer pieces;
  };

  void note(const object::Key& key, std::string_view element);
  Change& change_of(const object::Key& key);
  bool has(const object::Key& key, storage::Entry& entry, std::string_view element) const;
  void wake();
  void send();
  void write(Batch& batch, const std::string& id);
  bool must_wait(const object::Key& key, const KeyChanges& changes) const;
  bool has_piece_to_send() const;
  void write_piece(Batch& batch);
  void load(const object::Key& key, const std::string& id);

  ShardEngine& engine_;
  const object::SlotSet slots_;
  const Send send_;
  // By database, two bytes, and name.
  Changes changes_;
  std::deque<std::string> order_;     // in which they are sent
  std::set<std::string> postponed_;   // Keys that are still to be sent as a whole.
  std::optional<Transfer> transfer_;  // Its key is not in `postponed_`.
  std::string last_transferred_;      // The postponed keys take turns, in the order of their ids.
  std::vector<uint16_t> flushed_;
  bool lost_ = false;
  bool copying_ = false;
  bool paused_ = false;
  bool woken_ = false;    // send() will be called
  bool sending_ = false;  // a batch is on its way
  std::string id_;
  std::shared_ptr<ShardChanges*> alive_ = std::make_shared<ShardChanges*>(this);
};

}  // namespace quorate::redis
