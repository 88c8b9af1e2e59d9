#include "quorate/storage/store/consensus/election_state.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "quorate/runtime/assert.h"
#include "quorate/storage/store/consensus/election_store.h"

namespace quorate::storage {
namespace {

constexpr uint8_t kActiveFlag = 1, kClosedFlag = 2;

void write_node(object::ByteWriter& out, const object::NodeId& node) {
  out.raw({reinterpret_cast<const char*>(node.data()), node.size()});
}

object::NodeId read_node(object::ByteReader& in) {
  object::NodeId node{};
  std::ranges::copy(in.raw(node.size()), node.begin());
  return node;
}

}  // namespace

void Ballot::encode(object::ByteWriter& out) const {
  out.varint(round);
  write_node(out, node);
}

Ballot Ballot::decode(object::ByteReader& in) {
  const uint64_t round = in.varint();
  if (round > INT64_MAX) in.reject();  // There must be room for later rounds.
  return {round, read_node(in)};
}

void encode_nodes(const std::vector<object::NodeId>& nodes, object::ByteWriter& out) {
  out.varint(nodes.size());
  for (const object::NodeId& node : nodes) write_node(out, node);
}

std::vector<object::NodeId> decode_nodes(object::ByteReader& in) {
  std::vector<object::NodeId> nodes(in.count(sizeof(object::NodeId)));
  for (object::NodeId& node : nodes) node = read_node(in);
  if (std::ranges::adjacent_find(nodes, std::greater_equal()) != nodes.end()) in.reject();
  return nodes;
}

void encode_term(const Ballot& term, object::ByteWriter& out) {
  term.encode(out);
  Ballot().encode(out);
}

Ballot decode_term(object::ByteReader& in) {
  const Ballot term = Ballot::decode(in);
  Ballot::decode(in);
  return term;
}

void HardState::encode(object::ByteWriter& out) const {
  promised.encode(out);
  encode_term(installed, out);
  complete.encode(out);
  tail_term.encode(out);
  out.byte(torn ? 1 : 0);
  closed.encode(out);
  out.byte((is_active ? kActiveFlag : 0) | (closed != Ballot() ? kClosedFlag : 0));
}

// Before format 13, the place of `closed` had another ballot, and there was no flag for it.
HardState HardState::decode(object::ByteReader& in) {
  HardState hard_state{Ballot::decode(in), decode_term(in), Ballot::decode(in),
                       Ballot::decode(in), in.byte() != 0,  Ballot::decode(in)};
  const uint8_t flags = in.byte();
  hard_state.is_active = (flags & kActiveFlag) != 0;
  if ((flags & kClosedFlag) == 0) hard_state.closed = {};
  return hard_state;
}

// ---- updates

void ElectionState::save(const HardState& hard_state) {
  if (hard_state == hard_state_) return;
  flush();
  if (!std::exchange(is_stored_, true)) store_.log_definition(group_);
  hard_state_ = hard_state;
  store_.log_hard_state(group_.id, hard_state_);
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
