#include "quorate/storage/store/consensus/election_store.h"

#include <utility>

#include "quorate/storage/store/consensus/turn_history.h"
#include "quorate/storage/value/entry_codec.h"

namespace quorate::storage {

ElectionStore::ElectionStore(Journal& journal, const StoreShape& shape)
    : journal_(journal),
      shape_(shape),
      intents_(shape),
      history_(std::make_unique<TurnHistory>()) {}

ElectionStore::~ElectionStore() = default;

ElectionState& ElectionStore::open(GroupDefinition group) {
  const uint64_t id = group.id;
  return groups_.try_emplace(id, *this, std::move(group)).first->second;
}

void ElectionStore::update_intents(std::string_view updates) {
  if (!updates.empty() && intents_.apply(updates)) log(Kind::intents, 0, 0, updates);
}

// ---- the journal

void ElectionStore::end_turn() {
  for (ElectionState* const state : extended_) state->flush();
  extended_.clear();
  const bool writes_batch = journal_.end_position() != journal_.written_position();
  if (writes_batch || history_->has_updates()) log_history();
}

void ElectionStore::log_history() {
  const std::string_view updates = history_->take_updates();
  if (!updates.empty()) log(Kind::history, 0, 0, updates);
}

void ElectionStore::encode_update(Kind kind, uint64_t group, uint64_t turn, std::string_view body,
                                  std::string& out) {
  object::ByteWriter writer(out);
  writer.byte(static_cast<uint8_t>(kind));
  writer.fixed64(group);
  writer.varint(turn);
  writer.raw(body);
}

// While the journal accepts no writes, only the next checkpoint makes an update durable. But a
// batch that has begun gets the update, because its changes must not be recovered without their
// tail.
void ElectionStore::log(Kind kind, uint64_t group, uint64_t turn, std::string_view body) {
  ++sequence_;
  if (!journal_.accepts_writes() && journal_.end_position() == journal_.written_position()) return;
  record_.clear();
  object::ByteWriter out(record_);
  out.varint(shape_.shards);
  out.varint(sequence_);
  encode_update(kind, group, turn, body, record_);
  Record record;
  record.type = RecordType::election;
  record.slot = static_cast<uint16_t>(shape_.shard);
  record.context = record_;
  journal_.commit(encode_record(record, journal_.reserve(record_bytes_max(0, record_.size()))));
  constexpr size_t kKeptBytesMax = size_t{1} << 20;
  if (record_.size() <= kKeptBytesMax) return;
  record_.clear();
  record_.shrink_to_fit();
}

// ---- checkpoints and recovery

std::string ElectionStore::saved_name() const {
  return "election/" + std::to_string(shape_.shard) + "/" + std::to_string(shape_.shards);
}

std::optional<std::pair<std::string, std::string>> ElectionStore::take_for_checkpoint() {
  for (auto& [id, state] : groups_) state.flush();
  log_history();
  if (sequence_ == 0) return std::nullopt;
  std::string value;
  object::ByteWriter out(value);
  out.varint(sequence_);
  const auto add = [&](Kind kind, uint64_t group, uint64_t turn, std::string_view body) {
    std::string update;
    encode_update(kind, group, turn, body, update);
    out.sized(update);
  };
  for (const auto& [id, state] : groups_) {
    if (!state.is_stored()) continue;
    add(Kind::definition, id, 0, wire::encode(state.group()));
    add(Kind::hard_state, id, 0, wire::encode(state.hard_state()));
    for (const ElectionState::Turn& turn : state.tail()) {
      add(Kind::extension, id, turn.number, turn.keys);
    }
  }
  add(Kind::intents, 0, 0, intents_.encoded([](const RecordId&) { return true; }));
  add(Kind::history, 0, 0, history_->encoded());
  return std::pair(saved_name(), std::move(value));
}

runtime::Status ElectionStore::read_saved(RowStore::ReadTransaction& rows) {
  const auto saved = rows.get_meta(saved_name());
  if (!saved) return std::unexpected(saved.error());
  const auto& value = *saved;
  if (!value) return {};
  object::ByteReader in(*value);
  sequence_ = in.varint();
  while (in.ok() && !in.finished()) {
    object::ByteReader update(in.sized());
    if (!apply(update)) in.reject();
  }
  if (in.ok()) return {};
  return runtime::fail("the saved state of elections is damaged or of a newer format");
}

bool ElectionStore::replay(std::string_view record) {
  object::ByteReader in(record);
  const uint64_t shards = in.varint();
  const uint64_t sequence = in.varint();
  if (!in.ok()) return false;
  if (shards != shape_.shards || sequence <= sequence_) return true;
  sequence_ = sequence;
  return apply(in);
}

// The journal lacks the definition of a group if it accepted no writes at that time.
bool ElectionStore::apply(object::ByteReader& in) {
  const auto kind = static_cast<Kind>(in.byte());
  const uint64_t group = in.fixed64();
  const uint64_t turn = in.varint();
  if (!in.ok() || kind > Kind::history) return false;
  if (kind == Kind::history) return history_->replay(in.raw(in.remaining()));
  if (kind == Kind::intents) return intents_.apply(in.raw(in.remaining()));
  if (kind == Kind::definition) {
    auto definition = wire::read<GroupDefinition>(in);
    if (definition.slots.empty() || !in.finished()) return false;
    definition.id = group;
    open(std::move(definition)).is_stored_ = true;
    return true;
  }
  const auto at = groups_.find(group);
  if (at == groups_.end() || !at->second.is_stored_) return true;
  ElectionState& state = at->second;
  if (kind == Kind::hard_state) {
    state.hard_state_ = wire::read<HardState>(in);
  } else if (kind == Kind::extension) {
    state.keys_of(turn) += in.raw(in.remaining());
  } else if (kind == Kind::retirement) {
    state.remove_turns(turn);
  } else {
    state.remove_turns(UINT64_MAX);
    state.hard_state_ = {};
    state.is_stored_ = false;
  }
  return in.finished();
}

}  // namespace quorate::storage
