// Converts between streams and RDB values.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/object/codec.h"
#include "quorate/rdb/rdb_ops.h"
#include "quorate/rdb/rdb_stream.h"
#include "quorate/types/stream/stream_ref.h"

#include "types/stream/stream_producers.h"
#include "types/stream/stream_type.h"

namespace quorate::redis {
namespace {

using coordinator::KeyRef;
using coordinator::KeySpace;

StreamEntry rdb_entry_of(StreamId id, std::string_view fields) {
  auto names = std::make_shared<StreamEntry::Names>();
  StreamEntry entry;
  entry.id = id;
  for (object::ByteReader in(fields); in.ok() && in.remaining() > 0;) {
    names->emplace_back(in.sized());
    entry.values.emplace_back(in.sized());
  }
  entry.names = std::move(names);
  return entry;
}

StreamGroup group_of(const StreamRef& stream, const std::string& name,
                     const StreamGroupState& state, RdbEncoding encoding) {
  StreamGroup group{name, state.last_delivered, state.entries_read};
  for (const auto& [consumer, seen] : stream.consumers(name)) {
    group.consumers.push_back({consumer, seen.seen_ms, seen.active_ms});
  }
  stream.visit_deliveries(name, {}, StreamId::last(), [&](StreamId id, const auto& delivery) {
    // In older encodings a real consumer without a name also gets the released entries.
    const auto owner =
        encoding == RdbEncoding::stream_5 && delivery.is_released()
            ? std::ranges::find_if(group.consumers, holds_released_entries)
            : std::ranges::find(group.consumers, delivery.consumer, &StreamConsumer::name);
    const auto index = static_cast<size_t>(owner - group.consumers.begin());
    if (owner == group.consumers.end()) group.consumers.push_back({delivery.consumer, 0, 0});
    group.pending.push_back({id, delivery.delivered_ms, delivery.deliveries, index});
    return true;
  });
  return group;
}

StreamValue value_of(StreamRef stream, std::vector<StreamEntry> entries, RdbEncoding encoding) {
  const StreamHead head = stream.head();
  StreamValue value{std::move(entries), head.last_id, head.max_deleted_id, head.entries_added, {}};
  stream.visit_groups([&](const std::string& name, const StreamGroupState& state) {
    value.groups.push_back(group_of(stream, name, state, encoding));
  });
  if (encoding >= RdbEncoding::stream_4) value.idempotency = StreamProducers::save(stream);
  return value;
}

void write_stream_value(RdbOutput& output, KeySpace& space, const KeyRef& key,
                        RdbEncoding encoding) {
  const StreamRef stream(space, key);
  std::vector<StreamEntry> entries;
  stream.visit_entries({}, StreamId::last(), StreamRef::Way::forward,
                       [&](StreamId id, std::string_view fields) {
                         entries.push_back(rdb_entry_of(id, fields));
                         return true;
                       });
  write_stream(output, value_of(stream, std::move(entries), encoding), encoding);
}

uint64_t write_stream_piece(RdbOutput& output, std::span<const DumpedElement> elements,
                            RdbEncoding /*encoding*/) {
  std::vector<StreamEntry> entries;
  for (const DumpedElement& element : elements) {
    entries.push_back(rdb_entry_of(StreamRef::part_of(element.name).id, element.value));
  }
  return write_listpacks(output, entries);
}

void write_stream_tail(RdbOutput& output, KeySpace& space, const KeyRef& key, RdbEncoding encoding,
                       uint64_t omitted) {
  const StreamRef stream(space, key);
  write_stream_end(output, value_of(stream, {}, encoding), stream.length() + omitted,
                   stream.first_id().value_or(StreamId{}), encoding);
}

void read_stream_value(RdbInput& input, RdbEncoding encoding, KeySpace& space, const KeyRef& key,
                       uint64_t /*expiry_ms*/) {
  const StreamValue value = read_stream(input, encoding);
  if (!input.ok()) return;
  StreamRef stream(space, key);
  stream.set_head({value.last_id, value.max_deleted_id, value.entries_added});
  if (value.idempotency) StreamProducers::restore(stream, *value.idempotency);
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
      if (holds_released_entries(consumer)) continue;
      stream.set_consumer(group.name, consumer.name, {consumer.seen_ms, consumer.active_ms});
    }
    for (const StreamPending& pending : group.pending) {
      stream.set_delivery(
          group.name, pending.id,
          {pending.delivered_ms, pending.deliveries, group.consumers[pending.consumer].name});
    }
  }
}

}  // namespace

constinit const RdbOps kStreamRdb{
    .value_type = ValueType::stream,
    .unique_elements = false,
    .module_refusal = refuse_module_value,
    .encoding = fixed_encoding<RdbEncoding::stream_2>,
    .encoding_of_pieces = fixed_encoding<RdbEncoding::stream_2>,
    .rdb9_encoding = RdbEncoding::stream_1,
    .write = write_stream_value,
    .write_piece = write_stream_piece,
    .write_tail = write_stream_tail,
    .read = read_stream_value,
};

}  // namespace quorate::redis
