#include "dispatch/transactions/value_spill.h"

#include <fmt/format.h>
#include <utility>

#include "quorate/coordinator/election/terms.h"
#include "quorate/engine/own_key.h"
#include "quorate/engine/remote_keys.h"
#include "quorate/object/wire.h"
#include "quorate/storage/store/consensus/election_store.h"

namespace quorate::redis {
namespace {

enum class PieceKind : uint8_t { elements, string };

struct SpillPiece {
  uint64_t expiry_ms = 0;
  PieceKind kind = PieceKind::elements;
  std::string_view content = {};
  void fields(this auto& self, auto& io) {
    io(self.expiry_ms, self.kind, wire::rest(self.content));
  }
};

}  // namespace

ValueSpill::ValueSpill(ShardEnv& env, const object::Key& key, const storage::RecordId& owner)
    : env_(&env),
      owner_(owner),
      db_(key.db),
      name_(key.name),
      spill_name_(fmt::format("{}{:x}:{:x}", kSpillKeyPrefix, owner.commit.transaction,
                              owner.commit.round)) {}

object::Key ValueSpill::in_slot(std::string_view name) const {
  return object::Key::in_slot(owner_.slot, name, db_, env_->hash_seed());
}

std::string ValueSpill::piece_id(uint64_t number) {
  return fmt::format("{}{:08x}", static_cast<char>(storage::ElementType::list), number);
}

// Encodes the next piece of the prepared value. The piece has no elements if the key has expired,
// or if the transaction has removed it again.
std::string ValueSpill::read_piece(coordinator::PreparedChanges& prepared) {
  coordinator::KeySpace& space = env_->scheduler().keys();
  prepared.begin();
  const coordinator::KeyRef ref = space.open(key(), coordinator::KeySpace::Touch::no);
  const bool is_string = ref.exists && ref.type() == storage::ElementType::string;
  std::string piece = wire::encode(SpillPiece{ref.exists ? ref.expiry_ms() : 0,
                                              is_string ? PieceKind::string : PieceKind::elements});
  const std::string from = std::exchange(next_, {});
  if (is_string) {
    std::string scratch;
    piece += space.text(ref, scratch);
  } else if (ref.exists) {
    next_ = list_elements(space, space.elements(ref), from, part_bytes(env_->store()), piece);
  }
  prepared.end();
  return piece;
}

void ValueSpill::add_piece(coordinator::KeySpace& space, std::string_view piece,
                           const object::Key& key) {
  const auto [expiry_ms, kind, content] = wire::decode<SpillPiece>(piece).value_or(SpillPiece());
  if (expiry_ms != 0 && expiry_ms <= space.due_ms()) return;  // The whole key has expired.
  coordinator::KeyRef ref = space.open(key, coordinator::KeySpace::Touch::no);
  if (kind == PieceKind::string) {
    space.put(ref, content, expiry_ms);
  } else if (!content.empty()) {
    add_listed_elements(space, content, expiry_ms, ref);
  }
}

bool ValueSpill::append(std::string_view piece) {
  storage::ShardStore& store = env_->store();
  store.journal().make_room(piece.size());
  if (!store.write_refusal().empty()) return false;
  if (pieces_ == 0) {
    const storage::Intent owner{owner_.slot, {{db_, spill_name_}}, {}};
    env_->shard_cluster()->terms().write(owner_, owner.encode());
  }
  const object::Key spill = in_slot(spill_name_);
  store.put_element(spill, store.find(spill), piece_id(pieces_++), {.payload = piece});
  return true;
}

bool ValueSpill::write_elements(std::string_view listed, uint64_t expiry_ms) {
  return append(wire::encode(SpillPiece{expiry_ms, PieceKind::elements, listed}));
}

bool ValueSpill::write_piece(coordinator::PreparedChanges& prepared) {
  if (!append(read_piece(prepared))) return false;
  is_complete_ = next_.empty();
  if (is_complete_) prepared.empty_spilled(key());
  return true;
}

bool ValueSpill::drain(coordinator::PreparedChanges& prepared) {
  while (!is_complete_) {
    if (!write_piece(prepared)) return false;
  }
  is_complete_ = false;
  return true;
}

bool ValueSpill::write_intent(uint16_t deciding_slot) {
  coordinator::KeySpace& space = env_->scheduler().keys();
  const storage::IntentTable& intents = env_->store().elections().intents();
  const coordinator::KeyRef spill =
      space.open(in_slot(spill_name_), coordinator::KeySpace::Touch::no);
  if (!is_complete_ || !spill.exists || spill.type() != storage::ElementType::list ||
      space.size(spill) != pieces_ ||
      storage::is_being_flushed(intents, owner_.slot, env_->hash_seed())) {
    return false;
  }
  const storage::Intent intent{deciding_slot, {{db_, spill_name_}, {db_, name_}}, {}};
  env_->shard_cluster()->terms().write(
      storage::with_role(owner_, storage::RecordRole::spill_intent), intent.encode());
  return true;
}

}  // namespace quorate::redis
