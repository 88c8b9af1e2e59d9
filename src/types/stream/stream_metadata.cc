#include "quorate/types/stream/stream_metadata.h"

#include <algorithm>

#include "quorate/object/codec.h"

namespace quorate::redis {
namespace {

void write_id(object::ByteWriter& out, StreamId id) {
  out.varint(id.ms);
  out.varint(id.sequence);
}

StreamId read_id(object::ByteReader& in) {
  const uint64_t ms = in.varint();
  return {ms, in.varint()};
}

// Returns the entries that no node has counted as its own. XSETID can make this negative.
int64_t added_by_no_node(const StreamHead& head) {
  uint64_t rest = head.entries_added;
  for (const auto& [node, added] : head.added_by_node) rest -= added;
  return static_cast<int64_t>(rest);
}

}  // namespace

std::string StreamHead::encode() const {
  std::string bytes;
  object::ByteWriter out(bytes);
  write_id(out, last_id);
  write_id(out, max_deleted_id);
  out.varint(entries_added);
  for (const auto& [node, added] : added_by_node) {
    out.fixed64(node);
    out.varint(added);
  }
  return bytes;
}

StreamHead StreamHead::decode(std::string_view bytes) {
  object::ByteReader in(bytes);
  StreamHead head;
  head.last_id = read_id(in);
  head.max_deleted_id = read_id(in);
  head.entries_added = in.varint();
  while (in.ok() && !in.finished()) {
    const uint64_t node = in.fixed64();
    head.added_by_node[node] = in.varint();
  }
  return head;
}

void StreamHead::join(const StreamHead& older) {
  last_id = std::max(last_id, older.last_id);
  max_deleted_id = std::max(max_deleted_id, older.max_deleted_id);
  entries_added = static_cast<uint64_t>(std::max(added_by_no_node(*this), added_by_no_node(older)));
  for (const auto& [node, added] : older.added_by_node) {
    added_by_node[node] = std::max(added_by_node[node], added);
  }
  for (const auto& [node, added] : added_by_node) entries_added += added;
}

std::string StreamGroupState::encode() const {
  std::string bytes;
  object::ByteWriter out(bytes);
  write_id(out, last_delivered);
  out.varint(entries_read);
  if (joins || rewinds != 0) out.varint(2 * rewinds + (joins ? 1 : 0));
  return bytes;
}

StreamGroupState StreamGroupState::decode(std::string_view bytes) {
  object::ByteReader in(bytes);
  StreamGroupState state;
  state.last_delivered = read_id(in);
  state.entries_read = in.varint();
  const uint64_t rest = in.remaining() != 0 ? in.varint() : 0;
  state.joins = rest % 2 != 0;
  state.rewinds = rest / 2;
  return state;
}

void StreamGroupState::join(const StreamGroupState& older) {
  if (!joins || !older.joins || older.rewinds < rewinds) return;
  if (older.rewinds > rewinds) {
    *this = older;
    return;
  }
  last_delivered = std::max(last_delivered, older.last_delivered);
  entries_read = kUnknown;  // Both sides may have read the same entries.
}

}  // namespace quorate::redis
