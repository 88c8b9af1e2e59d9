#include "quorate/storage/value/entry_codec.h"

#include <cstring>

#include "quorate/object/codec.h"
#include "quorate/runtime/assert.h"
#include "quorate/storage/value/collection.h"
#include "quorate/storage/value/compressed_value.h"
#include "quorate/storage/value/stored_object.h"

namespace quorate::storage {
namespace {

constexpr uint8_t kRowFormat = 1;
constexpr uint8_t kHasExpiry = 1, kCompressed = 2;
constexpr unsigned kBeforeShift = 4;
constexpr unsigned kBeforeMask = 3;
constexpr unsigned kOfElement = 0x40;

using object::PlaceWriter;

void write_change(PlaceWriter& out, const EntryState& state) {
  out.varint(static_cast<uint32_t>(state.dot.actor));
  out.varint(state.dot.n);
  out.varint(state.hlc);
}

// Writes everything that precedes the payload's bytes.
void write_head(PlaceWriter& to, std::string_view key, const EntryState& state,
                size_t payload_bytes) {
  // A local writer stays in a register; the caller's would be reloaded after every byte.
  PlaceWriter out = to;
  out.byte(static_cast<uint8_t>(state.form));
  out.byte((state.expiry_ms != 0 ? kHasExpiry : 0) | (state.compressed ? kCompressed : 0));
  write_change(out, state);
  if (state.expiry_ms != 0) out.varint(state.expiry_ms);
  out.varint(key.size());
  out.raw(key);
  out.varint(payload_bytes);
  to = out;
}

void write_entry(PlaceWriter& out, std::string_view key, const EntryState& state) {
  QUORATE_ASSERT(state.form != Form::counter || state.payload.size() == sizeof(SmallTotal));
  write_head(out, key, state, payload_bytes(state));
  if (state.collection == nullptr) [[likely]] {
    out.raw(state.payload);
  } else {
    out = PlaceWriter(state.collection->encode(out.end()));
  }
}

uint64_t read_at_most(object::ByteReader& in, uint64_t max) {
  const uint64_t value = in.varint();
  if (value > max) in.reject();
  return value;
}

std::string_view read_key(object::ByteReader& in) {
  const std::string_view key = in.sized();
  if (key.size() >= Entry::kKeyBytesMax) in.reject();
  return key;
}

void read_change(object::ByteReader& in, EntryState& state) {
  state.dot.actor = static_cast<object::ActorId>(read_at_most(in, Entry::kActorsMax - 1));
  state.dot.n = read_at_most(in, object::Dot::kMaxN);
  state.hlc = read_at_most(in, object::kMaxHlc);
}

bool is_payload_size(Form form, size_t bytes) {
  return form == Form::counter ? bytes == sizeof(SmallTotal) : bytes <= object::Blob::kMaxBytes;
}

// A put and a merged record have a whole entry. These two say what follows the dot and the HLC in
// the other types.
bool record_has_key(RecordType type) {
  return type == RecordType::remove || type == RecordType::expiry || type == RecordType::joined ||
         type == RecordType::range || changes_several_elements(type);
}

bool record_has_context(RecordType type) {
  return type != RecordType::remove && type != RecordType::flush && type != RecordType::part &&
         type != RecordType::done && type != RecordType::dropped;
}

RowEntry read_entry(object::ByteReader& in) {
  RowEntry entry;
  EntryState& state = entry.state;
  const uint8_t form = in.byte();
  const uint8_t flags = in.byte();
  if (form > static_cast<uint8_t>(Form::collection) || flags > (kHasExpiry | kCompressed)) {
    in.reject();
  }
  state.form = static_cast<Form>(form & 7u);
  read_change(in, state);
  if ((flags & kHasExpiry) != 0) {
    state.expiry_ms = in.varint();
    if (state.expiry_ms == 0) in.reject();
  }
  entry.key = read_key(in);
  state.payload = in.sized();
  if (!is_payload_size(state.form, state.payload.size())) in.reject();
  state.compressed = (flags & kCompressed) != 0;
  if (state.compressed && !CompressedValue::parse(state.form, state.payload)) in.reject();
  return entry;
}

void advance(std::string_view& bytes, const object::ByteReader& in) {
  bytes.remove_prefix(bytes.size() - in.remaining());
}

}  // namespace

size_t payload_bytes(const EntryState& state) {
  return state.collection == nullptr ? state.payload.size() : state.collection->encoded_bytes();
}

size_t record_bytes_max(size_t key_bytes, size_t payload_bytes) {
  constexpr size_t kBytes = 3;     // type, form, flags
  constexpr size_t kNumbers = 10;  // slot, db, actor, n, HLC, expiry, four sizes
  return kBytes + kNumbers * PlaceWriter::kVarintBytesMax + key_bytes + payload_bytes;
}

size_t encode_record(const Record& record, char* out) {
  QUORATE_ASSERT(!record.state.compressed);
  PlaceWriter writer(out);
  writer.byte(static_cast<uint8_t>(static_cast<unsigned>(record.type) |
                                   static_cast<unsigned>(record.before) << kBeforeShift |
                                   (record.element.empty() ? 0 : kOfElement)));
  writer.varint(record.slot);
  writer.varint(record.db);
  const auto write_sized = [&writer](std::string_view bytes) {
    writer.varint(bytes.size());
    writer.raw(bytes);
  };
  if (record.type == RecordType::merged) write_sized(record.context);
  if (record.type == RecordType::put || record.type == RecordType::merged) {
    // A single call site lets the compiler inline write_entry().
    write_entry(writer, record.key, record.state);
    if (!record.element.empty()) write_sized(record.element);
  } else {
    write_change(writer, record.state);
    if (record_has_key(record.type)) write_sized(record.key);
    if (record_has_context(record.type)) write_sized(record.context);
  }
  return static_cast<size_t>(writer.end() - out);
}

std::optional<Record> decode_record(std::string_view& bytes) {
  object::ByteReader in(bytes);
  const unsigned first = in.byte();
  const unsigned type = first & ((1u << kBeforeShift) - 1);
  const unsigned before = (first >> kBeforeShift) & kBeforeMask;
  const bool of_element = (first & kOfElement) != 0;
  if (first >= 2 * kOfElement || (of_element && type != static_cast<unsigned>(RecordType::put) &&
                                  type != static_cast<unsigned>(RecordType::merged))) {
    return std::nullopt;
  }
  Record record;
  record.type = static_cast<RecordType>(type);
  record.before = static_cast<Before>(before);
  record.slot = static_cast<uint16_t>(read_at_most(in, object::kSlots - 1));
  record.db = static_cast<uint16_t>(read_at_most(in, UINT16_MAX));
  if (record.type == RecordType::merged) record.context = in.sized();
  if (record.type == RecordType::put || record.type == RecordType::merged) {
    const RowEntry entry = read_entry(in);
    record.key = entry.key;
    record.state = entry.state;
    if (entry.state.compressed) in.reject();
    if (of_element) record.element = in.sized();
    if (of_element && (record.element.empty() || entry.state.form == Form::collection)) {
      in.reject();
    }
  } else {
    read_change(in, record.state);
    if (record_has_key(record.type)) record.key = read_key(in);
    if (record_has_context(record.type)) record.context = in.sized();
  }
  // Zeroed bytes must not pass as a record.
  if (record.type == RecordType::expiry && record.context.empty()) in.reject();
  if (!in.ok()) return std::nullopt;
  advance(bytes, in);
  return record;
}

void append_row_header(RowBytes& out) { out.push_back(static_cast<char>(kRowFormat)); }

void append_row_entry(RowBytes& out, std::string_view key, const EntryState& state) {
  const size_t begin = out.size();
  out.resize(begin + record_bytes_max(key.size(), payload_bytes(state)),
             boost::container::default_init);
  PlaceWriter writer(out.data() + begin);
  write_entry(writer, key, state);
  out.resize(static_cast<size_t>(writer.end() - out.data()), boost::container::default_init);
}

std::optional<RowEntry> decode_row_entry(std::string_view& bytes) {
  object::ByteReader in(bytes);
  const RowEntry entry = read_entry(in);
  if (!in.ok()) return std::nullopt;
  advance(bytes, in);
  return entry;
}

bool strip_row_header(std::string_view& row) {
  if (row.empty() || static_cast<uint8_t>(row.front()) != kRowFormat) return false;
  row.remove_prefix(1);
  return true;
}

}  // namespace quorate::storage
