#include "quorate/rdb/rdb_keys.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/coordinator/values/stream_ref.h"
#include "quorate/object/codec.h"
#include "quorate/object/score.h"
#include "quorate/rdb/rdb_stream.h"

namespace quorate::redis {
namespace {

using coordinator::HashRef;
using coordinator::KeyRef;
using coordinator::KeySpace;
using coordinator::ListRef;
using coordinator::SetRef;
using coordinator::SortedSetRef;
using coordinator::StreamRef;
using storage::ElementType;

// What stands before the fields.
struct HashHead {
  uint64_t fields = 0;
  uint64_t first_expiry_ms = UINT64_MAX;  // that: none expires
};

HashHead head_of(const HashRef& hash) {
  if (hash.elements().next_expiry_ms() == UINT64_MAX) return {.fields = hash.size()};
  HashHead head;
  hash.visit([&](std::string_view, std::string_view, uint64_t expiry_ms) {
    ++head.fields;
    if (expiry_ms != 0) head.first_expiry_ms = std::min(head.first_expiry_ms, expiry_ms);
    return true;
  });
  return head;
}

void write_hash(RdbOutput& output, const HashRef& hash, bool expiring) {
  const HashHead head = head_of(hash);
  if (expiring) output.fixed64(head.first_expiry_ms);
  output.length(head.fields);
  hash.visit([&](std::string_view field, std::string_view value, uint64_t expiry_ms) {
    if (expiring) output.length(expiry_ms == 0 ? 0 : expiry_ms - head.first_expiry_ms + 1);
    output.text(field);
    output.text(value);
    return true;
  });
}

void write_list(RdbOutput& output, const ListRef& list) {
  output.length(list.size());
  list.visit_from(0, ListRef::Way::on, [&](std::string_view value) {
    output.text(value);
    return true;
  });
}

void write_set(RdbOutput& output, const SetRef& set) {
  output.length(set.size());
  set.visit([&](std::string_view member, std::string_view, uint64_t) {
    output.text(member);
    return true;
  });
}

void write_sorted_set(RdbOutput& output, const SortedSetRef& set) {
  output.length(set.size());
  set.visit([&](std::string_view member, std::string_view score, uint64_t) {
    output.text(member);
    output.binary_double(object::score_of(score));
    return true;
  });
}

// Pieces are also limited in their number of elements, each of which counts this much more.
constexpr size_t kDumpedElementBytes = 8;

// The entries from that id on, until they have `bytes_max` bytes.
std::vector<StreamEntry> entries_of(const StreamRef& stream, StreamId from, size_t bytes_max) {
  std::vector<StreamEntry> entries;
  size_t bytes = 0;
  stream.visit_entries(from, StreamId::last(), StreamRef::Way::on,
                       [&](StreamId id, std::string_view fields) {
                         auto names = std::make_shared<StreamEntry::Names>();
                         StreamEntry entry;
                         entry.id = id;
                         for (object::ByteReader in(fields); in.ok() && in.remaining() > 0;) {
                           names->emplace_back(in.sized());
                           entry.values.emplace_back(in.sized());
                         }
                         entry.names = std::move(names);
                         entries.push_back(std::move(entry));
                         bytes += kDumpedElementBytes + fields.size();
                         return bytes < bytes_max;
                       });
  return entries;
}

StreamGroup group_of(const StreamRef& stream, const std::string& name,
                     const coordinator::StreamGroupState& state) {
  StreamGroup group{name, state.last_delivered, state.entries_read};
  stream.visit_consumers(name, [&](std::string_view consumer, const auto& seen) {
    group.consumers.push_back({std::string(consumer), seen.seen_ms, seen.active_ms});
    return true;
  });
  stream.visit_deliveries(name, {}, StreamId::last(), [&](StreamId id, const auto& delivery) {
    const auto owner = std::ranges::find(group.consumers, delivery.consumer, &StreamConsumer::name);
    const auto index = static_cast<size_t>(owner - group.consumers.begin());
    if (owner == group.consumers.end()) group.consumers.push_back({delivery.consumer, 0, 0});
    group.pending.push_back({id, delivery.delivered_ms, delivery.deliveries, index});
    return true;
  });
  return group;
}

StreamValue value_of(StreamRef stream, std::vector<StreamEntry> entries) {
  const coordinator::StreamHead head = stream.head();
  StreamValue value{std::move(entries), head.last_id, head.max_deleted_id, head.entries_added, {}};
  stream.visit_groups([&](const std::string& name, const coordinator::StreamGroupState& state) {
    value.groups.push_back(group_of(stream, name, state));
    return true;
  });
  return value;
}

WrittenPiece write_stream_piece(RdbOutput& output, const StreamRef& stream, PieceCursor& cursor,
                                size_t bytes) {
  const std::vector<StreamEntry> entries = entries_of(stream, cursor.position, bytes);
  const auto next = entries.empty() ? std::nullopt : entries.back().id.next();
  const WrittenPiece piece{.items = write_listpacks(output, entries), .last = !next};
  if (next) {
    cursor.position = *next;
  } else {
    write_stream_end(output, value_of(stream, {}), stream.length(),
                     stream.first_id().value_or(StreamId{}), cursor.encoding);
  }
  return piece;
}

WrittenPiece write_list_piece(RdbOutput& output, const ListRef& list, uint64_t& index,
                              size_t bytes) {
  uint64_t items = 0;
  if (index < list.size()) {
    list.visit_from(index, ListRef::Way::on, [&](std::string_view value) {
      output.text(value);
      return output.size() + ++items * kDumpedElementBytes < bytes;
    });
  }
  index += items;
  return {.items = items, .last = index >= list.size()};
}

// Fields may expire between pieces, so the cursor is a hash and not a rank.
WrittenPiece write_hashed_piece(RdbOutput& output, KeySpace& space, const KeyRef& key,
                                PieceCursor& cursor, size_t bytes) {
  const ElementType type = key.type();
  const coordinator::CollectionRef collection(space, key, type);
  const storage::Collection& elements = collection.elements();
  WrittenPiece piece;
  uint64_t met = 0;
  std::string scratch;
  uint64_t& at = cursor.position.ms;
  piece.last = elements.tree().scan(uint64_t{at}, [&](uint64_t hash, const auto& element) {
    const bool full = met != 0 && output.size() + met * kDumpedElementBytes >= bytes;
    if (std::exchange(at, hash) != hash && full) return false;
    ++met;
    if (!elements.is_shown(element) || !collection.is_live(element.state)) return true;
    ++piece.items;
    if (cursor.encoding == RdbEncoding::hash_expiring) output.length(element.state.expiry_ms);
    output.text(coordinator::CollectionRef::name_of(element));
    if (type == ElementType::set) return true;
    const std::string_view value = space.text(element.state, scratch);
    type == ElementType::hash ? output.text(value) : output.binary_double(object::score_of(value));
    return true;
  });
  return piece;
}

}  // namespace

RdbEncoding encoding_of_pieces(KeySpace& space, const KeyRef& key) {
  if (key.type() != ElementType::hash) return encoding_of(space, key);
  const bool expiring = space.elements(key).next_expiry_ms() != UINT64_MAX;
  return expiring ? RdbEncoding::hash_expiring : RdbEncoding::hash;
}

// With 1 as the earliest expiry, the relative expiry of each field equals its absolute one.
void write_piece_head(RdbOutput& output, RdbEncoding encoding) {
  if (encoding == RdbEncoding::hash_expiring) output.fixed64(1);
}

WrittenPiece write_piece(RdbOutput& output, KeySpace& space, const KeyRef& key, PieceCursor& cursor,
                         size_t bytes) {
  if (key.type() == ElementType::stream) {
    return write_stream_piece(output, StreamRef(space, key), cursor, bytes);
  }
  if (key.type() == ElementType::list) {
    return write_list_piece(output, ListRef(space, key), cursor.position.ms, bytes);
  }
  return write_hashed_piece(output, space, key, cursor, bytes);
}

// ---- what a new type adds lines to

RdbEncoding encoding_of(KeySpace& space, const KeyRef& key) {
  switch (key.type()) {
    case ElementType::list:
      return RdbEncoding::list;
    case ElementType::set:
      return RdbEncoding::set;
    case ElementType::stream:
      return RdbEncoding::stream_2;
    case ElementType::sorted_set:
      return RdbEncoding::sorted_set;
    case ElementType::hash:
      return head_of(HashRef(space, key)).first_expiry_ms != UINT64_MAX ? RdbEncoding::hash_expiring
                                                                        : RdbEncoding::hash;
    case ElementType::string:
    case ElementType::piece:
    case ElementType::expiry:
      break;
  }
  return RdbEncoding::string;
}

RdbEncoding early_encoding(RdbEncoding encoding) {
  if (encoding == RdbEncoding::hash_expiring) return RdbEncoding::hash;
  return encoding == RdbEncoding::stream_2 ? RdbEncoding::stream_1 : encoding;
}

void write_value(RdbOutput& output, KeySpace& space, const KeyRef& key, RdbEncoding encoding) {
  const ElementType type = key.type();
  if (type == ElementType::list) return write_list(output, ListRef(space, key));
  if (type == ElementType::stream) {
    const StreamRef stream(space, key);
    return write_stream(output, value_of(stream, entries_of(stream, {}, SIZE_MAX)), encoding);
  }
  if (type == ElementType::set) return write_set(output, SetRef(space, key));
  if (type == ElementType::sorted_set) return write_sorted_set(output, SortedSetRef(space, key));
  if (type == ElementType::hash) {
    return write_hash(output, HashRef(space, key), encoding == RdbEncoding::hash_expiring);
  }
  std::string scratch;
  output.text(space.text(key, scratch));
}

void KeyFiller::type(ValueType type) {
  const KeyRef key = space_.open(key_);
  if (type == ValueType::hash) collection_.emplace<HashRef>(space_, key);
  if (type == ValueType::list) collection_.emplace<ListRef>(space_, key);
  if (type == ValueType::set) collection_.emplace<SetRef>(space_, key);
  if (type == ValueType::sorted_set) collection_.emplace<SortedSetRef>(space_, key);
}

// ---- parts of values

void KeyFiller::string(std::string_view text) {
  KeyRef key = space_.open(key_);
  space_.put(key, text, expiry_ms_);
}

void KeyFiller::field(std::string_view name, std::string_view value, uint64_t expiry_ms) {
  const bool past = expiry_ms != 0 && expiry_ms <= space_.due_ms();
  if (!past) std::get<HashRef>(collection_).set(name, value, expiry_ms);
}

void KeyFiller::element(std::string_view text) {
  if (auto* const list = std::get_if<ListRef>(&collection_)) {
    list->push(ListRef::End::back, text);
  } else {
    std::get<SetRef>(collection_).add(text);
  }
}

void KeyFiller::member(std::string_view text, double score) {
  std::get<SortedSetRef>(collection_).set(text, score);
}

void KeyFiller::stream(StreamValue&& value) {
  StreamRef stream(space_, space_.open(key_));
  stream.set_head({value.last_id, value.max_deleted_id, value.entries_added});
  for (const StreamEntry& entry : value.entries) {
    std::string fields;
    object::ByteWriter out(fields);
    for (size_t i = 0; i < entry.values.size(); ++i) {
      out.sized((*entry.names)[i]);
      out.sized(entry.values[i]);
    }
    stream.add(entry.id, fields);
  }
  for (const StreamGroup& group : value.groups) {
    stream.set_group(group.name, {group.last_delivered, group.entries_read});
    for (const StreamConsumer& consumer : group.consumers) {
      stream.set_consumer(group.name, consumer.name, {consumer.seen_ms, consumer.active_ms});
    }
    for (const StreamPending& pending : group.pending) {
      stream.set_delivery(
          group.name, pending.id,
          {pending.delivered_ms, pending.deliveries, group.consumers[pending.consumer].name});
    }
  }
}

KeyRef KeyFiller::finish() {
  KeyRef key = space_.open(key_);
  if (key.exists && key.expiry_ms() != expiry_ms_) space_.set_expiry(key, expiry_ms_);
  return key;
}

}  // namespace quorate::redis
