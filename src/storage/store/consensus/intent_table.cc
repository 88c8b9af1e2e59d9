#include "quorate/storage/store/consensus/intent_table.h"

namespace quorate::storage {
namespace {

constexpr size_t kUsualKeysBytes = 64;

uint16_t read_slot_number(object::ByteReader& in) {
  const uint64_t slot = in.varint();
  if (slot >= object::kSlots) in.reject();
  return static_cast<uint16_t>(slot);
}

std::pair<RecordId, std::string_view> read_update(object::ByteReader& in) {
  const RecordId id{read_slot_number(in), CommitId::decode(in)};
  return {id, in.sized()};
}

}  // namespace

void CommitId::encode(object::ByteWriter& out) const {
  out.fixed64(transaction);
  out.varint(round);
}

std::string Intent::encode() const {
  std::string record;
  record.reserve(batch.size() + kUsualKeysBytes);
  wire::append(record, *this);
  return record;
}

std::optional<Intent> Intent::decode(std::string_view record) {
  return wire::decode<Intent>(record);
}

std::string TransactionOutcome::encode() const { return wire::encode(*this); }

std::optional<TransactionOutcome> TransactionOutcome::decode(std::string_view record) {
  return wire::decode<TransactionOutcome>(record);
}

std::string_view IntentTable::find(const RecordId& id) const {
  const auto at = records_.find(id);
  return at == records_.end() ? std::string_view() : at->second;
}

bool IntentTable::has_intent_in(uint16_t slot) const {
  if (keys_.empty()) return false;
  for (auto at = records_.lower_bound({slot, {}}); at != records_.end() && at->first.slot == slot;
       ++at) {
    if (at->second.starts_with(char{Intent::kTag})) return true;
  }
  return false;
}

void IntentTable::add_update(const RecordId& id, std::string_view record, std::string& updates) {
  object::ByteWriter out(updates);
  out.varint(id.slot);
  id.commit.encode(out);
  out.sized(record);
}

std::string IntentTable::encoded(const std::function<bool(const RecordId&)>& is_selected) const {
  std::string updates;
  for (const auto& [id, record] : records_) {
    if (is_selected(id)) add_update(id, record, updates);
  }
  return updates;
}

bool IntentTable::apply(std::string_view updates) {
  for (object::ByteReader in(updates); in.remaining() != 0;) {
    const auto [id, record] = read_update(in);
    const bool is_valid =
        record.empty() || Intent::decode(record) || TransactionOutcome::decode(record);
    if (!in.ok() || !is_valid || !shape_.owns(id.slot)) return false;
  }
  for (object::ByteReader in(updates); in.remaining() != 0;) {
    const auto [id, record] = read_update(in);
    auto at = records_.lower_bound(id);
    if (at != records_.end() && at->first == id) {
      index(id.slot, at->second, Change::removed);
      at = records_.erase(at);
    }
    if (!record.empty())
      index(id.slot, records_.emplace_hint(at, id, record)->second, Change::added);
  }
  return true;
}

void IntentTable::index(uint16_t slot, std::string_view record, Change change) {
  const auto intent = Intent::decode(record);
  if (!intent) return;
  for (const auto& [db, name] : intent->keys) {
    const uint64_t key = object::Key::in_slot(slot, name, db, shape_.hash_seed).id();
    if (change == Change::added) {
      ++keys_[key];
    } else if (--keys_[key] == 0) {
      keys_.erase(key);
    }
  }
}

}  // namespace quorate::storage
