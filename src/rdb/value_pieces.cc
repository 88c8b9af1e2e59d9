#include "quorate/rdb/value_pieces.h"

#include <map>
#include <utility>

#include "quorate/rdb/dump_payload.h"
#include "quorate/rdb/rdb_array.h"
#include "quorate/rdb/rdb_input.h"
#include "quorate/rdb/rdb_module.h"
#include "quorate/rdb/rdb_stream.h"

namespace quorate::redis {
namespace {

constexpr size_t kReaderStackBytes = size_t{256} << 10;
// Writing an element takes time however short it is, so it weighs this much more than its bytes.
constexpr size_t kElementWeight = 32;

size_t weight_of(const StreamEntry& entry) {
  size_t weight = kElementWeight;
  for (const std::string& name : *entry.names) weight += 1 + name.size();
  for (const std::string& value : entry.values) weight += 1 + value.size();
  return weight;
}

size_t weight_of(const StreamConsumer& consumer) { return kElementWeight + consumer.name.size(); }

size_t weight_of(const StreamGroup& group) {
  size_t weight = kElementWeight + group.name.size();
  for (const StreamConsumer& consumer : group.consumers) weight += weight_of(consumer);
  for (const StreamPending& of : group.pending) weight += weight_of(group.consumers[of.consumer]);
  return weight;
}

RdbEncoding plain_encoding(ValueType type) {
  switch (type) {
    case ValueType::list:
      return RdbEncoding::list;
    case ValueType::set:
      return RdbEncoding::set;
    case ValueType::sorted_set:
      return RdbEncoding::sorted_set;
    case ValueType::hash:
      return RdbEncoding::hash;
    case ValueType::stream:
      return RdbEncoding::stream_3;
    case ValueType::json:
    case ValueType::bloom:
    case ValueType::count_min:
    case ValueType::suggestions:
    case ValueType::time_series:
    case ValueType::vector_set:
    case ValueType::cuckoo:
    case ValueType::t_digest:
    case ValueType::top_k:
      return RdbEncoding::module;
    case ValueType::array:
      return RdbEncoding::array;
    case ValueType::string:
      break;
  }
  return RdbEncoding::string;
}

}  // namespace

ValuePieces::ValuePieces() : fiber_(kReaderStackBytes, [this] { read_(*this); }) {}

void ValuePieces::begin(Read read, size_t piece_bytes) {
  read_ = std::move(read);
  piece_bytes_ = piece_bytes;
  first_ = true;
}

ValuePiece ValuePieces::next() {
  const bool last = fiber_.resume();
  if (last) read_ = nullptr;
  ValuePiece piece = take_piece();
  piece.last = last;
  return piece;
}

ValuePiece ValuePieces::take_piece() {
  RdbOutput output;
  output.encoding(encoding_);
  // With 1 as the earliest expiry, the relative expiry of each field equals its absolute one.
  if (encoding_ == RdbEncoding::hash_expiring) output.fixed64(1);
  const bool is_stream = encoding_ == RdbEncoding::stream_3 || encoding_ == RdbEncoding::stream_4;
  if (is_divisible(encoding_) && !is_stream) {
    output.length(elements_);
  }
  if (encoding_ == RdbEncoding::array) write_array_cursor(output, array_cursor_);
  const bool empty = body_.size() == 0;
  output.raw(std::exchange(body_, {}).take());
  elements_ = weight_ = 0;
  return {.payload = seal_payload(output.take()),
          .first = std::exchange(first_, false),
          .empty = empty};
}

// A full piece is returned only when another element follows, so the last piece is never empty.
void ValuePieces::add_element(size_t bytes) {
  if (elements_ != 0 && weight_ >= piece_bytes_) fiber_.leave();
  ++elements_;
  weight_ += kElementWeight + bytes;
}

void ValuePieces::type(ValueType type) { encoding_ = plain_encoding(type); }

void ValuePieces::string(std::string_view text) { body_.text(text); }

void ValuePieces::module(const ModuleValue& value) { write_module_value(body_, value); }

void ValuePieces::element(std::string_view text) {
  add_element(text.size());
  body_.text(text);
}

void ValuePieces::array_item(uint64_t index, std::string_view text) {
  add_element(text.size());
  write_array_item(body_, index, text);
}

void ValuePieces::member(std::string_view text, double score) {
  add_element(text.size());
  body_.text(text);
  body_.binary_double(score);
}

void ValuePieces::field(std::string_view name, std::string_view value, uint64_t expiry_ms) {
  add_element(name.size() + value.size());
  if (expiry_ms != 0 && encoding_ == RdbEncoding::hash) add_field_expiries();
  if (encoding_ == RdbEncoding::hash_expiring) body_.length(expiry_ms);
  body_.text(name);
  body_.text(value);
}

// Converts the fields that the piece has so far to the encoding hash_expiring.
void ValuePieces::add_field_expiries() {
  encoding_ = RdbEncoding::hash_expiring;
  const std::string fields = std::exchange(body_, {}).take();
  std::string scratch;
  for (RdbInput input(fields); input.remaining() > 0;) {
    body_.length(0);
    body_.text(input.string(scratch));
    body_.text(input.string(scratch));
  }
}

// ---- streams

void ValuePieces::yield_stream(const StreamValue& part) {
  write_stream(body_, part, encoding_);
  fiber_.leave();
}

void ValuePieces::stream_entries(std::vector<StreamEntry>& entries) {
  for (; elements_ < entries.size(); ++elements_) weight_ += weight_of(entries[elements_]);
  if (entries.empty() || weight_ < piece_bytes_) return;
  StreamValue part;
  part.entries = std::exchange(entries, {});
  part.last_id = part.entries.back().id;
  part.entries_added = part.entries.size();
  yield_stream(part);
}

void ValuePieces::stream(StreamValue&& value) {
  size_t weight = 0;
  for (const StreamGroup& group : value.groups) weight += weight_of(group);
  if (weight > piece_bytes_) {
    const std::vector<StreamGroup> groups = std::exchange(value.groups, {});
    yield_stream(value);
    value.entries.clear();
    for (const StreamGroup& group : groups) yield_group(value, group);
  }
  if (value.idempotency) yield_producers(value, *value.idempotency);
  write_stream(body_, value, encoding_);
}

// Leaves the producers of the last piece in `state`, which belongs to `value`.
void ValuePieces::yield_producers(StreamValue& value, StreamIdempotency& state) {
  encoding_ = RdbEncoding::stream_4;
  for (auto& producer : std::exchange(state.producers, {})) {
    if (weight_ >= piece_bytes_) {
      yield_stream(value);
      value.entries.clear();
      value.groups.clear();
      state.producers.clear();
    }
    for (const auto& [iid, id] : producer.records) {
      weight_ += 2 * (kElementWeight + producer.name.size() + iid.size());
    }
    state.producers.push_back(std::move(producer));
  }
}

// Each piece repeats the group, and the consumers of the pending entries that it has.
void ValuePieces::yield_group(StreamValue& head, const StreamGroup& group) {
  const StreamGroup bare{group.name, group.last_delivered, group.entries_read};
  StreamGroup part = bare;
  std::map<size_t, size_t> places;  // Maps a consumer's index in `group` to its index in `part`.
  const auto yield = [&] {
    head.groups = {std::exchange(part, bare)};
    yield_stream(head);
    head.groups.clear();
    places.clear();
  };
  const auto add_consumer = [&](size_t index) {
    if (weight_ >= piece_bytes_) yield();
    weight_ += weight_of(group.consumers[index]);
    const auto [at, fresh] = places.try_emplace(index, part.consumers.size());
    if (fresh) part.consumers.push_back(group.consumers[index]);
    return at->second;
  };
  for (size_t i = 0; i < group.consumers.size(); ++i) add_consumer(i);
  for (StreamPending pending : group.pending) {
    pending.consumer = add_consumer(pending.consumer);
    part.pending.push_back(pending);
  }
  yield();
}

}  // namespace quorate::redis
