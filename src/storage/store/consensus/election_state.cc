#include "quorate/storage/store/consensus/election_state.h"

#include <utility>

#include "quorate/runtime/assert.h"
#include "quorate/storage/store/consensus/election_store.h"

namespace quorate::storage {

void Ballot::encode(object::ByteWriter& out) const {
  out.varint(round);
  out.raw({reinterpret_cast<const char*>(node.data()), node.size()});
}

Ballot Ballot::decode(object::ByteReader& in) {
  const uint64_t round = in.varint();
  if (round > INT64_MAX) in.reject();  // There must be room for later rounds.
  return {round, wire::read<object::NodeId>(in)};
}

// ---- updates

void ElectionState::save(const HardState& hard_state) {
  if (hard_state == hard_state_) return;
  flush();
  if (!std::exchange(is_stored_, true))
    store_.log(ElectionStore::Kind::definition, group_.id, 0, wire::encode(group_));
  hard_state_ = hard_state;
  store_.log(ElectionStore::Kind::hard_state, group_.id, 0, wire::encode(hard_state_));
}

void ElectionState::forget() {
  QUORATE_ASSERT(tail_.empty());
  flush();
  hard_state_ = {};
  if (std::exchange(is_stored_, false)) store_.log(ElectionStore::Kind::removal, group_.id, 0, {});
}

std::string& ElectionState::keys_of(uint64_t turn) {
  ++tail_version_;
  if (tail_.empty() || tail_.back().number < turn) tail_.push_back({turn, {}});
  return tail_.back().keys;
}

std::string& ElectionState::extend_tail(uint64_t turn) {
  QUORATE_ASSERT(is_stored_);
  if (unjournaled_from_ && tail_.back().number < turn) flush();
  std::string& keys = keys_of(turn);
  if (!unjournaled_from_) {
    unjournaled_from_ = keys.size();
    store_.extended_.push_back(this);
  }
  return keys;
}

void ElectionState::remove_turns(uint64_t last) {
  ++tail_version_;
  while (!tail_.empty() && tail_.front().number <= last) tail_.pop_front();
}

void ElectionState::retire(uint64_t turn) {
  if (tail_.empty() || tail_.front().number > turn) return;
  if (unjournaled_from_ && tail_.back().number <= turn) flush();
  remove_turns(turn);
  unjournaled_retirement_ = turn;
}

void ElectionState::set_tail(std::string keys) {
  retire(UINT64_MAX);
  flush();
  if (!keys.empty()) extend_tail(0) = std::move(keys);
}

void ElectionState::flush() {
  using Kind = ElectionStore::Kind;
  if (const auto turn = std::exchange(unjournaled_retirement_, std::nullopt)) {
    store_.log(Kind::retirement, group_.id, *turn, {});
  }
  if (const auto from = std::exchange(unjournaled_from_, std::nullopt)) {
    const Turn& last = tail_.back();
    store_.log(Kind::extension, group_.id, last.number, std::string_view(last.keys).substr(*from));
  }
}

}  // namespace quorate::storage
