// ShardChanges records which keys of a shard have changed since they were last sent to Redis
// replicas, and turns them into batches of commands for the replication stream.
//
// Replication is state-based: a batch carries the current state of a key, not the command that
// changed it. So it also covers changes that other nodes have made or that were merged, and a key
// that changes often is sent once for many changes. A batch reflects one moment of the shard. Only
// one batch is in flight; until it is acknowledged, changes accumulate here. Under elections a
// batch is held until the changes in it have committed.
//
//   shard                                     shard 0 (through change_sources.h)
//   on_write() … send() ──────── Batch ─────> ReplicationStream
//                   <── acknowledge_batch() ──
//
// During a full resynchronisation it is unknown which changes the RDB file includes. Changes to
// lists and streams are not idempotent, so these keys are then sent whole, and large ones only
// after the file is complete.
//
// A large collection that must be sent whole is postponed, and then sent by a KeyTransfer: one key
// at a time and one piece in each batch, but not during a full resynchronisation or while replicas
// lag.
//
// A key that a transaction is filling piece by piece is held back until it is whole. So is the
// removal of a large key, which may be the source of a RENAME, until such keys have been sent.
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
#include "quorate/snapshot/snapshot_participant.h"
#include "quorate/storage/store/store_feed.h"

namespace quorate::redis {

class ChangeFeeds;
class ShardEnv;

class ShardChanges {
 public:
  struct Part {
    uint16_t db = 0;  // the stored number
    KeyCommands commands = {};
  };
  struct Batch {
    std::vector<Part> parts;
    std::vector<uint16_t> flushed;  // The databases in which slots were flushed.
    bool lost = false;  // Changes are missing, for example because slots have moved to other nodes.
    size_t bytes = 0;
    // These keys of database 0 have left their slots. The owners of the new slots must send them.
    std::vector<std::string> moved = {};
    // With it the stream has all changes of the shard, and no part of a transaction. Other nodes
    // do not send this.
    bool is_complete = false;
  };
  using Send = std::function<void(Batch)>;

  // Starts to record the changes of these slots. A shard may have any number of instances.
  ShardChanges(ShardEnv& env, ChangeFeeds& change_feeds, const object::SlotSet& slots, Send send);
  ~ShardChanges();
  ShardChanges(const ShardChanges&) = delete;
  ShardChanges& operator=(const ShardChanges&) = delete;

  // Called before the store applies a change (storage::StoreSubscriber::will_write()).
  void on_write(storage::RecordType type, const object::Key& key, std::string_view element);
  // Confirms that the last batch was consumed, so that the next one may be sent.
  void acknowledge_batch();
  // Sends the next batch now if possible. Returns how much has not been acknowledged.
  StreamLag flush();

  bool copying() const { return copying_; }
  void begin_full_sync();
  void end_full_sync();
  // No pieces are sent while this is set. Changes still are.
  void pause_pieces(bool paused);
  // Records that the RDB file for a replica omits details of the key, because RDB version 9 cannot
  // express them.
  void note_details(const object::Key& key);
  // Marks every key of the database as changed. Returns false if some keys are not in memory.
  bool note_all(uint16_t db);
  // Marks the key as changed, so that its whole value or its removal is sent.
  void note_whole(const object::Key& key);

 private:
  struct Change : KeyChanges {
    bool is_waiting = false;  // The key is being read from disk or held back, and is sent later.
    bool was_large = false;
  };
  using Changes = std::unordered_map<std::string, Change>;
  struct Transfer {
    std::string id;
    KeyTransfer pieces;
  };

  struct HeldBatch {
    Batch batch;
    std::vector<std::string> ids;  // These keys are sent again if it is withdrawn.
    bool has_transfer = false;     // It continues or ends the transfer of a large key.
  };

  void note(const object::Key& key, std::string_view element);
  Change& change_of(const object::Key& key);
  bool has_large_key() const { return transfer_ || !postponed_.empty() || !incomplete_.empty(); }
  bool has_sent_whole_state() const;
  void schedule_send();
  void send();
  void send_when_committed(HeldBatch held);
  void send_held();
  void withdraw();
  void write(Batch& batch, const std::string& id);
  bool is_incomplete(const object::Key& key) const;
  bool holds_back(const object::Key& key, const std::string& id, Change& change);
  void end_wait(const std::string& id);
  bool must_postpone(const object::Key& key, const KeyChanges& changes) const;
  bool has_piece_to_send() const;
  void write_piece(Batch& batch);
  void load(const object::Key& key, const std::string& id);

  ShardEnv& env_;
  ChangeFeeds& change_feeds_;
  const object::SlotSet slots_;
  const Send send_;
  // Indexed by key ID: two bytes for the database, followed by the key's name.
  Changes changes_;
  std::deque<std::string> order_;     // The key IDs in the order in which they are sent.
  std::set<std::string> postponed_;   // Keys that are still to be sent as a whole.
  std::set<std::string> incomplete_;  // Keys that are held back until they are whole.
  std::optional<Transfer> transfer_;  // Its key is not in `postponed_`.
  std::string last_transferred_;  // Postponed keys are sent round-robin, in the order of their IDs.
  std::vector<uint16_t> flushed_;
  uint64_t repeated_bytes_ = 0;  // KeyCommands::repeated_bytes of the last batch
  bool lost_ = false;
  bool copying_ = false;
  bool paused_ = false;
  bool send_scheduled_ = false;  // A call of send() is scheduled.
  bool sending_ = false;         // A batch is held or in flight.
  std::shared_ptr<HeldBatch> held_;
  std::string id_;
  std::shared_ptr<ShardChanges*> alive_ = std::make_shared<ShardChanges*>(this);
};

}  // namespace quorate::redis
