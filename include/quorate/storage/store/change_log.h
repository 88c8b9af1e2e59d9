// ChangeLog writes a shard's changes to its journal, the write-ahead log, and announces each of
// them on the change feed. It owns both.
//
// A change is appended before it is stored in the table. The records of a turn form one batch,
// which end_turn() writes. Thread: the shard's, unless a method says otherwise.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/object/causal_context.h"
#include "quorate/object/key.h"
#include "quorate/runtime/error.h"
#include "quorate/storage/journal/journal.h"
#include "quorate/storage/store/store_feed.h"
#include "quorate/storage/value/entry_codec.h"

namespace quorate::storage {

class ChangeLog {
 public:
  ChangeLog(std::unique_ptr<Journal> journal, unsigned shard);

  Journal& journal() const { return *journal_; }
  StoreFeed& feed() { return feed_; }
  // The number of changes of keys and elements since the process started. Thread: any.
  uint64_t changes() const { return changes_.load(std::memory_order_relaxed); }

  // Appends the record of a change of the key or, if `element` is not empty, of that element.
  void append(RecordType type, Before before, const object::Key& key, const EntryState& state,
              std::string_view context = {}, std::string_view element = {});
  // A record that changes several elements is appended with append_announced(), after announce()
  // was called for each of them before it changed.

  // Whether this node writes that data format, and all other nodes can read it.
  bool may_write(uint32_t format) const {
    return journal_->version() >= format && (!all_can_read_ || all_can_read_(format));
  }
  // Whether RecordType::expiry and object::ChangeKind::expiry may be written.
  bool has_expiry_records() const { return may_write(kExpiryVersion); }
  // Sets the function that says whether all other nodes can read a data format. It may be null.
  void restrict_formats(std::function<bool(uint64_t format)> all_can_read) {
    all_can_read_ = std::move(all_can_read);
  }
  bool has_write_subscribers() const {
    return !suspended_ && feed_.has_subscribers(StoreEvent::write);
  }
  void announce(const object::Key& key, std::string_view element) const {
    if (!suspended_) feed_.will_write(RecordType::put, key, element);
  }
  void append_announced(const Record& record);
  // Appends a record which says that the slot clock covers the dots from here on.
  void append_clock(uint16_t slot, const object::CausalContext& dots);
  // While it is suspended, which is during a prepare, append() does nothing.
  void suspend(bool on) { suspended_ = on; }
  // take_back() removes the records that were appended since mark() returned that number.
  // REQUIRES: both are called in one turn, and outside a part.
  uint64_t mark() const { return appended_bytes_; }
  void take_back(uint64_t mark);
  // Writes the batch of the turn.
  runtime::Status end_turn();

  // All changes until end_part() are this shard's part of a transaction over several shards.
  // Recovery replays them only if some shard of the process has journaled end_transaction().
  // REQUIRES: no other command changes the same keys until that has been called on this shard.
  void begin_part(uint64_t transaction_id) { part_ = {transaction_id}; }
  // Returns whether the part has changed anything.
  bool end_part();
  bool in_part() const { return part_.transaction_id != 0; }
  void end_transaction(uint64_t transaction_id);
  // The transactions whose changes here a crash could still undo.
  const std::vector<uint64_t>& open_transactions() const { return open_transactions_; }

 private:
  static constexpr uint32_t kExpiryVersion = 13;

  struct Part {
    uint64_t transaction_id = 0;  // 0 outside a part
    bool marked = false;          // whether the turn's batch has the marker that begins the part
    bool changed = false;
  };

  void mark_part();
  void append_marker(RecordType type, uint64_t transaction_id);

  const std::unique_ptr<Journal> journal_;
  const unsigned shard_;
  bool suspended_ = false;
  uint64_t appended_bytes_ = 0;
  Part part_;
  std::vector<uint64_t> open_transactions_;
  std::atomic<uint64_t> changes_{0};  // only the shard's thread writes it
  StoreFeed feed_;
  std::function<bool(uint64_t format)> all_can_read_;
};

}  // namespace quorate::storage
