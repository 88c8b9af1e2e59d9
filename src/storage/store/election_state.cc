#include "quorate/storage/store/election_state.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "quorate/storage/value/entry_codec.h"

namespace quorate::storage {
namespace {

void write_node(object::ByteWriter& out, const object::NodeId& node) {
  out.raw({reinterpret_cast<const char*>(node.data()), node.size()});
}

object::NodeId read_node(object::ByteReader& in) {
  object::NodeId node{};
  std::ranges::copy(in.raw(node.size()), node.begin());
  return node;
}

std::string encoded_number(uint64_t number) {
  std::string bytes;
  object::ByteWriter(bytes).varint(number);
  return bytes;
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

void Term::encode(object::ByteWriter& out) const {
  ballot.encode(out);
  base.encode(out);
  out.varint(voters.size());
  for (const object::NodeId& voter : voters) write_node(out, voter);
}

Term Term::decode(object::ByteReader& in) {
  Term term{Ballot::decode(in), Ballot::decode(in), {}};
  term.voters.resize(in.count(sizeof(object::NodeId)));
  for (object::NodeId& voter : term.voters) voter = read_node(in);
  if (std::ranges::adjacent_find(term.voters, std::greater_equal()) != term.voters.end()) {
    in.reject();
  }
  return term;
}

void Standing::encode(object::ByteWriter& out) const {
  promised.encode(out);
  installed.encode(out);
  complete.encode(out);
  tail_term.encode(out);
  out.byte(torn ? 1 : 0);
}

Standing Standing::decode(object::ByteReader& in) {
  return {Ballot::decode(in), Term::decode(in), Ballot::decode(in), Ballot::decode(in),
          in.byte() != 0};
}

// ---- updates

void ElectionState::save(const Standing& standing) {
  if (standing == standing_) return;
  flush();
  standing_ = standing;
  std::string body;
  object::ByteWriter out(body);
  standing_.encode(out);
  log(Kind::standing, body);
}

std::string& ElectionState::keys_of(uint64_t turn) {
  ++tail_version_;
  if (tail_.empty() || tail_.back().number < turn) tail_.push_back({turn, {}});
  return tail_.back().keys;
}

std::string& ElectionState::extend_tail(uint64_t turn) {
  if (unjournaled_from_ && tail_.back().number < turn) flush();
  std::string& keys = keys_of(turn);
  if (!unjournaled_from_) unjournaled_from_ = keys.size();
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
  if (const auto turn = std::exchange(unjournaled_retirement_, std::nullopt)) {
    log(Kind::retirement, encoded_number(*turn));
  }
  if (const auto from = std::exchange(unjournaled_from_, std::nullopt)) {
    const Turn& last = tail_.back();
    log(Kind::extension, encoded_number(last.number), std::string_view(last.keys).substr(*from));
  }
}

// While the journal accepts no writes, only the next checkpoint makes an update durable.
void ElectionState::log(Kind kind, std::string_view head, std::string_view rest) {
  ++sequence_;
  if (!journal_.accepts_writes()) return;
  record_.clear();
  object::ByteWriter out(record_);
  out.varint(shape_.shards);
  out.varint(sequence_);
  out.byte(static_cast<uint8_t>(kind));
  out.raw(head);
  out.raw(rest);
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

std::string ElectionState::saved_name() const {
  return "election/" + std::to_string(shape_.shard) + "/" + std::to_string(shape_.shards);
}

std::optional<std::pair<std::string, std::string>> ElectionState::take_for_checkpoint() {
  flush();
  if (sequence_ == 0) return std::nullopt;
  std::string value;
  object::ByteWriter out(value);
  out.varint(sequence_);
  standing_.encode(out);
  for (const Turn& turn : tail_) {
    out.varint(turn.number);
    out.sized(turn.keys);
  }
  return std::pair(saved_name(), std::move(value));
}

runtime::Status ElectionState::read_saved(RowStore::ReadTransaction& rows) {
  const auto saved = rows.get_meta(saved_name());
  if (!saved) return std::unexpected(saved.error());
  const auto& value = *saved;
  if (!value) return {};
  object::ByteReader in(*value);
  sequence_ = in.varint();
  standing_ = Standing::decode(in);
  while (in.ok() && !in.finished()) {
    std::string& keys = keys_of(in.varint());
    keys += in.sized();
  }
  if (in.ok()) return {};
  return runtime::fail("the saved state of elections is damaged or of a newer format");
}

bool ElectionState::replay(std::string_view record) {
  object::ByteReader in(record);
  const uint64_t shards = in.varint();
  const uint64_t sequence = in.varint();
  const auto kind = static_cast<Kind>(in.byte());
  if (!in.ok() || kind > Kind::retirement) return false;
  if (shards != shape_.shards || sequence <= sequence_) return true;
  sequence_ = sequence;
  if (kind == Kind::standing) {
    standing_ = Standing::decode(in);
  } else if (kind == Kind::retirement) {
    remove_turns(in.varint());
  } else {
    std::string& keys = keys_of(in.varint());
    keys += in.raw(in.remaining());
  }
  return in.finished();
}

}  // namespace quorate::storage
