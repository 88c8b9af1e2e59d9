// ShardSnapshot returns the keys of some slots of one shard, encoded for an RDB file, as they were
// when it was constructed. Clients go on changing them.
//
// It scans the keys in order (KeyWalk), and subscribes to the store's change feed. Before the first
// write to a key that the scan has not passed, it encodes the key's old value (copy-on-write), and
// the scan later skips that key. A large collection is copied element by element (LargeKeyDump).
//
// The snapshot is lost if data is removed that cannot be copied within a turn: a flush of many keys
// or of keys on disk, a backlog on disk, or a slot that moves to other nodes. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/engine/key_walk.h"
#include "quorate/runtime/async.h"
#include "quorate/snapshot/snapshot_participant.h"
#include "quorate/storage/store/store_feed.h"

#include "snapshot/large_key_dump.h"

namespace quorate::redis {

class ShardSnapshot final : private storage::StoreSubscriber {
 public:
  // `plan` is the request of the step `prepare`. For a restore point, it copies no key and only
  // provides has_changed().
  ShardSnapshot(ShardEnv& env, const SnapshotRequest& plan,
                SnapshotParticipant::DetailsOmitted details_omitted);
  ~ShardSnapshot() override;
  ShardSnapshot(const ShardSnapshot&) = delete;
  ShardSnapshot& operator=(const ShardSnapshot&) = delete;

  // Whether the slots of the plan were written since, other than by expiry or eviction of keys.
  bool has_changed() const { return writes_ > losses_; }
  // Returns the next part.
  runtime::Async<SnapshotResponse> read();
  // Makes a read() fail once its load or scan has ended.
  void abandon() { fail(Kind::unavailable, "its lease has expired"); }

 private:
  using Kind = SnapshotResponse::Kind;
  using Place = std::pair<unsigned, Position>;  // the database and the position in it
  using KeyId = std::pair<Place, std::string>;
  using LargeKeys = std::map<KeyId, std::unique_ptr<LargeKeyDump>>;

  static Place place_of(const object::Key& key) {
    return {key.db, position_of(key.slot, key.hash)};
  }

  void will_write(storage::RecordType type, const object::Key& key,
                  std::string_view element) override;
  void undone(const object::Key& key) override;
  void will_lose(const object::Key& key, storage::Loss loss) override;
  void will_write_key(const object::Key& key, std::string_view element);
  void will_flush(uint16_t db, uint16_t slot);
  void capture(const object::Key& key);
  void capture_or_postpone(const repair::KeyName& name);
  void fail(Kind kind, std::string reason);

  runtime::Async<SnapshotResponse> next_part();
  runtime::Async<void> scan();
  runtime::Async<void> capture_found();
  runtime::Async<void> capture_postponed();
  SnapshotResponse next_page();
  runtime::Async<SnapshotResponse> next_piece();

  ShardEnv& env_;
  storage::ShardStore& store_;
  const object::SlotSet slots_;
  object::SlotSet watched_;  // for has_changed()
  const bool for_replica_;
  const RdbOrigin origin_;
  int needed_version_ = 0;  // the oldest RDB version that has the encodings of the captured keys
  const SnapshotParticipant::DetailsOmitted details_omitted_;
  uint64_t writes_ = 0, losses_ = 0;
  std::optional<SnapshotResponse> failure_;

  // Every key before passed_ is captured. The scan has found the keys from there to scanned_.
  Place passed_, scanned_;
  std::vector<repair::KeyName> found_;
  std::vector<repair::KeyName> postponed_;  // found vector sets whose graphs are being built
  std::set<KeyId> captured_;  // the keys from passed_ on that are captured or did not exist
  size_t flushed_keys_ = 0;   // captured for flushes since the last read()

  // The captured keys that were not read yet. Small ones are encoded, in pages by database.
  std::map<uint16_t, std::deque<std::string>> pages_;
  size_t page_bytes_ = 0;
  LargeKeys large_;
  LargeKeys::iterator reading_ = large_.end();
  bool is_read_in_progress_ = false;
};

}  // namespace quorate::redis
