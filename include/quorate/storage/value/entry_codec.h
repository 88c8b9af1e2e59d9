// This file encodes and decodes entries. Journal records and LMDB rows use the same encoding.
//
// An entry is encoded as form, flags, actor, dot, HLC, expiry, key and payload, with numbers as
// LEB128 varints. It has no format byte, because the journal segment and the row each carry one. A
// journal payload is a sequence of records. Each starts with a byte that contains its RecordType
// (low four bits), its Before (two bits) and a flag for whether it names an element. Decoding
// checks every length. Thread: any.
#pragma once

#include <boost/container/vector.hpp>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/object/key.h"
#include "quorate/storage/value/entry.h"

namespace quorate::storage {

enum class RecordType : uint8_t {
  // A new expiry of a string, without its value (expiry_change.h). It needs format 13.
  expiry = 0,
  put = 1,     // The key's whole new state.
  remove = 2,  // The key has no state any more. The record carries the dot of the change.
  // All keys of the database in the shard's slots are gone. The record carries only the dots that
  // the flush used.
  flush = 3,

  // The next four types record changes made by other replicas. A simple change is logged as a put.

  // A put, plus the dots that the slot clock covers as a result, as CausalContext::encode().
  merged = 4,
  joined = 5,  // An object (Object::encode()) to be merged into the key's state. It uses no dot.
  // The dot of a flush (n = 0 for several flushes, which use no dot), and the CausalContext that it
  // covers. Every key has seen that context.
  flushed = 6,
  clock = 7,  // A CausalContext with dots that the slot clock covers from now on.

  // These two make a transaction over several shards atomic. The records that follow a `part` in
  // its batch, up to the next `part`, take effect only if some shard's journal has the matching
  // `done`. The HLC field contains the transaction id, or 0 for no transaction.
  part = 8,
  done = 9,

  // The slot has moved to other nodes and its data here is gone. The dot is the last one issued.
  dropped = 10,
  commit = 11,    // A distributed transaction's commit record, or its erasure (commit_records.h).
  range = 12,     // Its sequence number in the slot, and a RangeState for the key. It uses no dot.
  election = 13,  // An update of the shard's ElectionState (election_state.h).

  // These two change several elements of a key, and need format 12.
  trim = 14,   // The first and the last id of the removed elements (element_trim.h).
  patch = 15,  // The changed bytes of elements, which have consecutive dots (element_editor.h).
};

constexpr bool changes_several_elements(RecordType type) { return type >= RecordType::trim; }

// The state that a put or remove replaced. It lets recovery count keys without reading the row.
enum class Before : uint8_t {
  unknown = 0,
  absent = 1,    // no key that a client could see
  lasting = 2,   // a key without expiry
  expiring = 3,  // a key with one, perhaps past
};

struct Record {
  RecordType type = RecordType::put;
  Before before = Before::unknown;
  uint16_t slot = 0;
  uint16_t db = 0;
  std::string_view key;  // empty for flush
  // Complete for put and merged. Other types use only dot and hlc. A flush has one record per slot.
  EntryState state;
  std::string_view context{};  // the payload of expiry, and of some types from merged on
  // For put and merged: the element that `state` belongs to (collection.h); empty for the key.
  std::string_view element{};
  // Set during recovery if the record belongs to a long-running transaction. Newer changes to other
  // keys of the slot may already have been replayed.
  bool late = false;
};

// Returns an upper bound for encode_record()'s output. `payload_bytes` is the combined size of the
// state's payload, the element and the context.
size_t record_bytes_max(size_t key_bytes, size_t payload_bytes);
// Returns the size of the payload as it is encoded in a record or row.
size_t payload_bytes(const EntryState& state);
// Writes to `out`, which must have record_bytes_max() bytes. Returns the number of bytes written.
size_t encode_record(const Record& record, char* out);
// Takes one record off the front of `bytes`; nullopt (bytes unchanged) if it is malformed.
std::optional<Record> decode_record(std::string_view& bytes);

// A row is a format byte followed by a chain of (key, state) pairs. RowBytes can grow without
// zeroing the new bytes.
using RowBytes = boost::container::vector<char>;
void append_row_header(RowBytes& out);
void append_row_entry(RowBytes& out, std::string_view key, const EntryState& state);
struct RowEntry {
  std::string_view key;
  EntryState state;
};
// Calls visit for each entry; false if the row is malformed or of a newer format.
template <class Visit>
bool visit_row(std::string_view row, Visit&& visit);

// One step of visit_row: takes an entry off the front of `bytes`.
std::optional<RowEntry> decode_row_entry(std::string_view& bytes);
bool strip_row_header(std::string_view& row);

template <class Visit>
bool visit_row(std::string_view row, Visit&& visit) {
  if (!strip_row_header(row)) return false;
  while (!row.empty()) {
    auto entry = decode_row_entry(row);
    if (!entry) return false;
    visit(*entry);
  }
  return true;
}

}  // namespace quorate::storage
