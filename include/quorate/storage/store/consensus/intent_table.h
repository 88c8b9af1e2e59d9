// IntentTable has a shard's records of the distributed transactions that are being committed
// (docs/internals/distributed-transactions.md). Each record belongs to one slot, and is replicated
// with that slot's group. ElectionStore owns the table and makes it durable.
//
// An *intent* has the changes that a transaction will make in its slot if it commits, and names the
// keys that it has locked there. No command may use those meanwhile. An *outcome* says that the
// transaction has committed.
//
//   updates = (slot, transaction fixed64, round, record sized) …; an empty record is erased
//   intent  = 0 u8, deciding slot, keys varint, (db, name sized) …, batch of changes
//   outcome = 1 u8, slot …
//
// Thread: the shard's.
#pragma once

#include <algorithm>
#include <boost/container/small_vector.hpp>
#include <boost/unordered/unordered_flat_map.hpp>
#include <compare>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/object/codec.h"
#include "quorate/object/key.h"
#include "quorate/object/wire.h"
#include "quorate/storage/store/store_settings.h"

namespace quorate::storage {

// A transaction may commit several times, each time in a higher round.
struct CommitId {
  uint64_t transaction = 0, round = 0;

  void encode(object::ByteWriter& out) const;
  static CommitId decode(object::ByteReader& in) { return {in.fixed64(), in.varint()}; }
  friend auto operator<=>(const CommitId&, const CommitId&) = default;
};

struct RecordId {
  uint16_t slot = 0;
  CommitId commit;

  friend auto operator<=>(const RecordId&, const RecordId&) = default;
};

// These two view the bytes that they were decoded from.
struct Intent {
  static constexpr uint8_t kTag = 0;
  using Key = std::pair<uint16_t, std::string_view>;  // with its database

  uint16_t deciding_slot = 0;  // It has the outcome, if there is one.
  boost::container::small_vector<Key, 2> keys;
  std::string_view batch;  // It is empty if the keys were only read.

  void fields(this auto& self, auto& io) {
    io(wire::tag(kTag), wire::slot(self.deciding_slot), self.keys, wire::rest(self.batch));
  }
  std::string encode() const;
  // Returns nothing if the record is an outcome, or malformed.
  static std::optional<Intent> decode(std::string_view record);
};
struct TransactionOutcome {
  static constexpr uint8_t kTag = 1;

  std::vector<uint16_t> slots;  // those that may have intents

  void fields(this auto& self, auto& io) {
    io(wire::tag(kTag), wire::rest(self.slots));
    io.require(self.slots.empty() || std::ranges::max(self.slots) < object::kSlots);
  }
  std::string encode() const;
  static std::optional<TransactionOutcome> decode(std::string_view record);
};

class IntentTable {
 public:
  using Records = std::map<RecordId, std::string>;

  explicit IntentTable(const StoreShape& shape) : shape_(shape) {}

  const Records& all() const { return records_; }
  // Returns an empty text if there is no such record.
  std::string_view find(const RecordId& id) const;
  bool names(const object::Key& key) const { return !keys_.empty() && keys_.contains(key.id()); }
  bool has_intent_in(uint16_t slot) const;

  // Appends the update that stores the record, or erases it if `record` is empty.
  static void add_update(const RecordId& id, std::string_view record, std::string& updates);
  // Returns the updates that store the selected records.
  std::string encoded(const std::function<bool(const RecordId&)>& is_selected) const;
  // Returns false, and changes nothing, if the updates are malformed or not all of this shard.
  [[nodiscard]] bool apply(std::string_view updates);

 private:
  enum class Change : uint8_t { added, removed };

  void index(uint16_t slot, std::string_view record, Change change);

  const StoreShape shape_;
  Records records_;
  // How many intents name a key, by the sum of its hash and its database.
  boost::unordered_flat_map<uint64_t, unsigned> keys_;
};

}  // namespace quorate::storage
