#include "quorate/rdb/rdb_stream.h"

#include <algorithm>
#include <functional>
#include <string>

#include "quorate/protocol/resp/byte_order.h"
#include "quorate/rdb/rdb_packed.h"

namespace quorate::redis {
namespace {

using Names = StreamEntry::Names;

// The minimum size of each of these items.
constexpr uint64_t kListpackBytes = 2, kGroupBytes = 5, kConsumerBytes = 10;
constexpr uint64_t kIdBytes = 16, kPendingBytes = kIdBytes + 9;

constexpr uint64_t kNeverActive = UINT64_MAX;  // StreamConsumer::active_ms has 0 instead.

StreamId id_of(std::string_view bytes) {
  return {big_endian(bytes.substr(0, 8)), big_endian(bytes.substr(bytes.size() / 2))};
}

StreamId two_lengths(RdbInput& input) {
  const uint64_t ms = input.length();
  return {ms, input.length()};
}

// An entry's flags.
constexpr int64_t kDeleted = 1, kSameNames = 2;

// Reads the entries of one listpack, whose ids are relative to `first`. The listpack begins with
// the number of entries and the field names of the first entry, which the others need not repeat.
class EntriesReader {
 public:
  EntriesReader(StreamId first, std::string_view bytes)
      : first_(first), in_(PackedForm::listpack, bytes) {}

  // Returns whether the entries are well-formed.
  bool read_into(std::vector<StreamEntry>& entries) {
    const int64_t live = in_.next_integer();
    const int64_t deleted = in_.next_integer();
    const auto names = std::make_shared<Names>();
    for (int64_t left = in_.next_integer(); left > 0 && in_.ok(); --left) names->push_back(text());
    if (in_.next_integer() != 0) in_.reject();
    names_ = names;
    const size_t before = entries.size();
    int64_t gone = 0;
    while (in_.more()) {
      StreamEntry entry;
      const bool is_live = read_entry(entry);
      if (is_live && in_.ok()) entries.push_back(std::move(entry));
      gone += is_live ? 0 : 1;
    }
    return in_.ok() && live == static_cast<int64_t>(entries.size() - before) && deleted == gone;
  }

 private:
  std::string text() { return std::string(in_.next(digits_)); }

  // Returns false if the entry is marked as deleted.
  bool read_entry(StreamEntry& entry) {
    const int64_t flags = in_.next_integer();
    entry.id.ms = first_.ms + static_cast<uint64_t>(in_.next_integer());
    entry.id.sequence = first_.sequence + static_cast<uint64_t>(in_.next_integer());
    if ((flags & kSameNames) != 0) {
      entry.names = names_;
      for (size_t i = 0; i < names_->size() && in_.ok(); ++i) entry.values.push_back(text());
    } else {
      const auto names = std::make_shared<Names>();
      for (int64_t left = in_.next_integer(); left > 0 && in_.ok(); --left) {
        names->push_back(text());
        entry.values.push_back(text());
      }
      entry.names = names;
    }
    in_.next_integer();  // The element count is only needed for reading backwards.
    return (flags & kDeleted) == 0;
  }

  StreamId first_;
  PackedReader in_;
  PackedReader::Digits digits_{};
  std::shared_ptr<const Names> names_;
};

// Describes all entries of a stream, including those that a visitor has removed.
struct EntryRange {
  uint64_t count = 0;
  StreamId first = {}, last = {};
};

EntryRange read_entries(RdbInput& input, std::vector<StreamEntry>& entries, RdbVisitor* visitor) {
  EntryRange all;
  std::string scratch;
  for (uint64_t left = input.count(kListpackBytes); left > 0 && input.ok(); --left) {
    const std::string_view key = input.string(scratch);
    if (key.size() != kIdBytes) {
      input.reject("an invalid stream ID");
      break;
    }
    const StreamId first = id_of(key);
    const size_t before = entries.size();
    if (!EntriesReader(first, input.string(scratch)).read_into(entries)) {
      input.reject("damaged entries of a stream");
    }
    for (const StreamEntry& entry : std::span(entries).subspan(before)) {
      if (all.count != 0 && entry.id <= all.last) input.reject("entries of a stream out of order");
      if (all.count++ == 0) all.first = entry.id;
      all.last = entry.id;
    }
    if (visitor != nullptr && input.ok()) visitor->stream_entries(entries);
  }
  return all;
}

// Derives how many entries a group has read, which stream_1 does not store. `rest` holds the last
// entries of `all`.
uint64_t count_read(const EntryRange& all, const std::vector<StreamEntry>& rest, StreamId id) {
  if (id < all.first) return 0;
  if (id >= all.last) return all.count;
  const auto behind = std::ranges::upper_bound(rest, id, {}, &StreamEntry::id);
  if (behind == rest.begin()) return StreamGroup::kUnknown;
  return all.count - static_cast<uint64_t>(rest.end() - behind);
}

void read_pending(RdbInput& input, StreamGroup& group) {
  for (uint64_t left = input.count(kPendingBytes); left > 0 && input.ok(); --left) {
    StreamPending pending{.id = id_of(input.raw(kIdBytes)), .consumer = SIZE_MAX};
    pending.delivered_ms = input.fixed64();
    pending.deliveries = input.length();
    if (!group.pending.empty() && pending.id <= group.pending.back().id) {
      input.reject("pending entries out of order");
    }
    group.pending.push_back(pending);
  }
}

// Reads the id of a pending entry, and assigns it to the consumer that is added next.
StreamPending* assign_pending(RdbInput& input, StreamGroup& group) {
  const StreamId id = id_of(input.raw(kIdBytes));
  const auto pending =
      std::ranges::lower_bound(group.pending, id, std::less<>(), &StreamPending::id);
  if (pending == group.pending.end() || pending->id != id || pending->consumer != SIZE_MAX) {
    input.reject("a consumer's entry that is not pending");
    return nullptr;
  }
  pending->consumer = group.consumers.size();
  return &*pending;
}

// Reads the pending entries that XNACK has released, in the form of StreamDelivery::is_released().
void read_released(RdbInput& input, StreamGroup& group) {
  const uint64_t released = input.count(kIdBytes);
  for (uint64_t number = 1; number <= released && input.ok(); ++number) {
    if (StreamPending* const pending = assign_pending(input, group)) pending->delivered_ms = number;
  }
  if (released != 0) group.consumers.push_back({});
}

void read_consumers(RdbInput& input, RdbEncoding encoding, StreamGroup& group) {
  std::string scratch;
  for (uint64_t left = input.count(kConsumerBytes); left > 0 && input.ok(); --left) {
    StreamConsumer consumer{.name = std::string(input.string(scratch))};
    consumer.seen_ms = input.fixed64();
    consumer.active_ms = encoding >= RdbEncoding::stream_3 ? input.fixed64() : consumer.seen_ms;
    if (consumer.active_ms == kNeverActive) consumer.active_ms = 0;
    for (uint64_t owned = input.count(kIdBytes); owned > 0 && input.ok(); --owned) {
      assign_pending(input, group);
    }
    group.consumers.push_back(std::move(consumer));
  }
  if (encoding == RdbEncoding::stream_5) read_released(input, group);
  if (std::ranges::contains(group.pending, SIZE_MAX, &StreamPending::consumer)) {
    input.reject("a pending entry without a consumer");
  }
}

std::optional<StreamIdempotency> read_idempotency(RdbInput& input) {
  constexpr uint64_t kRecordBytes = 3, kProducerBytes = 2;
  std::string scratch;
  StreamIdempotency state;
  state.limits = {input.length(), input.length()};
  for (uint64_t producers = input.count(kProducerBytes); producers > 0 && input.ok(); --producers) {
    auto& producer = state.producers.emplace_back(std::string(input.string(scratch)));
    for (uint64_t left = input.count(kRecordBytes); left > 0 && input.ok(); --left) {
      std::string iid(input.string(scratch));
      producer.records.emplace_back(std::move(iid), two_lengths(input));
    }
  }
  state.added = input.length();
  state.duplicates = input.length();
  if (state.added == 0 && state.limits == StreamIdempotency::Limits()) return std::nullopt;
  return state;
}

}  // namespace

StreamValue read_stream(RdbInput& input, RdbEncoding encoding, RdbVisitor* visitor) {
  StreamValue stream;
  const EntryRange all = read_entries(input, stream.entries, visitor);
  input.length();  // The entry count is ignored, because Redis 7.0 could save a wrong one.
  stream.last_id = two_lengths(input);
  stream.entries_added = all.count;
  if (encoding != RdbEncoding::stream_1) {
    two_lengths(input);  // the first entry's id
    stream.max_deleted_id = two_lengths(input);
    stream.entries_added = input.length();
  }
  std::string scratch;
  for (uint64_t left = input.count(kGroupBytes); left > 0 && input.ok(); --left) {
    StreamGroup group{.name = std::string(input.string(scratch))};
    group.last_delivered = two_lengths(input);
    group.entries_read = encoding == RdbEncoding::stream_1
                             ? count_read(all, stream.entries, group.last_delivered)
                             : input.length();
    read_pending(input, group);
    read_consumers(input, encoding, group);
    stream.groups.push_back(std::move(group));
  }
  if (encoding >= RdbEncoding::stream_4) stream.idempotency = read_idempotency(input);
  return stream;
}

// ---- writing

namespace {

constexpr size_t kListpackEntriesMax = 100, kListpackBytesMax = 4096;  // as Redis by default

std::string id_bytes(StreamId id) {
  std::string bytes;
  append_big_endian(bytes, id.ms, 8);
  append_big_endian(bytes, id.sequence, 8);
  return bytes;
}

void put_two_lengths(RdbOutput& output, StreamId id) {
  output.length(id.ms);
  output.length(id.sequence);
}

void put_entry(ListpackWriter& listpack, StreamId first, const Names& first_names,
               const StreamEntry& entry) {
  const bool same = *entry.names == first_names;
  listpack.integer(same ? kSameNames : 0);
  listpack.integer(static_cast<int64_t>(entry.id.ms - first.ms));
  listpack.integer(static_cast<int64_t>(entry.id.sequence - first.sequence));
  const auto fields = static_cast<int64_t>(entry.values.size());
  if (!same) listpack.integer(fields);
  for (size_t i = 0; i < entry.values.size(); ++i) {
    if (!same) listpack.text((*entry.names)[i]);
    listpack.text(entry.values[i]);
  }
  listpack.integer(same ? fields + 3 : 2 * fields + 4);
}

// Returns how many of `entries` go into the next listpack.
size_t listpack_share(std::span<const StreamEntry> entries) {
  size_t bytes = 0, share = 0;
  while (share < std::min(entries.size(), kListpackEntriesMax) && bytes < kListpackBytesMax) {
    for (const std::string& value : entries[share].values) bytes += value.size();
    ++share;
  }
  return share;
}

std::vector<size_t> listpack_shares(std::span<const StreamEntry> entries) {
  std::vector<size_t> shares;
  for (size_t at = 0; at < entries.size(); at += shares.back()) {
    shares.push_back(listpack_share(entries.subspan(at)));
  }
  return shares;
}

void put_entries(RdbOutput& output, std::span<const StreamEntry> entries,
                 const std::vector<size_t>& shares) {
  ListpackWriter listpack;
  for (const size_t share : shares) {
    const StreamEntry& first = entries.front();
    listpack.integer(static_cast<int64_t>(share));
    listpack.integer(0);  // none deleted
    listpack.integer(static_cast<int64_t>(first.names->size()));
    for (const std::string& name : *first.names) listpack.text(name);
    listpack.integer(0);
    for (const StreamEntry& entry : entries.first(share)) {
      put_entry(listpack, first.id, *first.names, entry);
    }
    output.text(id_bytes(first.id));
    output.text(listpack.take());
    entries = entries.subspan(share);
  }
}

void put_consumer(RdbOutput& output, const StreamConsumer& consumer,
                  const std::vector<StreamId>& pending, RdbEncoding encoding) {
  output.text(consumer.name);
  output.fixed64(consumer.seen_ms);
  if (encoding >= RdbEncoding::stream_3) {
    output.fixed64(consumer.active_ms == 0 ? kNeverActive : consumer.active_ms);
  }
  output.length(pending.size());
  for (const StreamId id : pending) output.raw(id_bytes(id));
}

void put_group(RdbOutput& output, const StreamGroup& group, RdbEncoding encoding) {
  output.text(group.name);
  put_two_lengths(output, group.last_delivered);
  if (encoding != RdbEncoding::stream_1) output.length(group.entries_read);
  output.length(group.pending.size());
  // Only stream_5 has pending entries without a consumer.
  const auto is_absent = [encoding](const StreamConsumer& consumer) {
    return encoding == RdbEncoding::stream_5 && holds_released_entries(consumer);
  };
  std::vector<std::vector<StreamId>> ids(group.consumers.size());
  std::vector<StreamPending> released;
  for (const StreamPending& pending : group.pending) {
    const bool is_released = is_absent(group.consumers.at(pending.consumer));
    output.raw(id_bytes(pending.id));
    output.fixed64(is_released ? 0 : pending.delivered_ms);
    output.length(pending.deliveries);
    ids[pending.consumer].push_back(pending.id);
    if (is_released) released.push_back(pending);
  }
  output.length(
      static_cast<uint64_t>(std::ranges::count_if(group.consumers, std::not_fn(is_absent))));
  for (size_t i = 0; i < group.consumers.size(); ++i) {
    if (!is_absent(group.consumers[i])) put_consumer(output, group.consumers[i], ids[i], encoding);
  }
  if (encoding != RdbEncoding::stream_5) return;
  std::ranges::stable_sort(released, {}, &StreamPending::delivered_ms);
  output.length(released.size());
  for (const StreamPending& pending : released) output.raw(id_bytes(pending.id));
}

void put_idempotency(RdbOutput& output, const StreamIdempotency& state) {
  output.length(state.limits.duration_s);
  output.length(state.limits.records_max);
  output.length(state.producers.size());
  for (const auto& producer : state.producers) {
    output.text(producer.name);
    output.length(producer.records.size());
    for (const auto& [iid, id] : producer.records) {
      output.text(iid);
      put_two_lengths(output, id);
    }
  }
  output.length(state.added);
  output.length(state.duplicates);
}

}  // namespace

void write_stream(RdbOutput& output, const StreamValue& stream, RdbEncoding encoding) {
  const std::vector<size_t> shares = listpack_shares(stream.entries);
  output.length(shares.size());
  put_entries(output, stream.entries, shares);
  write_stream_end(output, stream, stream.entries.size(),
                   stream.entries.empty() ? StreamId{} : stream.entries.front().id, encoding);
}

uint64_t write_listpacks(RdbOutput& output, std::span<const StreamEntry> entries) {
  const std::vector<size_t> shares = listpack_shares(entries);
  put_entries(output, entries, shares);
  return shares.size();
}

void write_stream_end(RdbOutput& output, const StreamValue& stream, uint64_t length,
                      StreamId first_id, RdbEncoding encoding) {
  output.length(length);
  put_two_lengths(output, stream.last_id);
  if (encoding != RdbEncoding::stream_1) {
    put_two_lengths(output, first_id);
    put_two_lengths(output, stream.max_deleted_id);
    output.length(stream.entries_added);
  }
  output.length(stream.groups.size());
  for (const StreamGroup& group : stream.groups) put_group(output, group, encoding);
  if (encoding >= RdbEncoding::stream_4) {
    put_idempotency(output, stream.idempotency.value_or(StreamIdempotency()));
  }
}

}  // namespace quorate::redis
