#include "types/stream/stream_producers.h"

#include <bit>
#include <tuple>
#include <utility>

#include "quorate/object/codec.h"
#include "quorate/object/wire.h"

namespace quorate::redis {
namespace {

using namespace std::string_view_literals;

constexpr auto kLimitsName = "\0l"sv, kCountsName = "\0c"sv;
constexpr auto kQueuePrefix = "\0q"sv, kRecordPrefix = "\0r"sv;  // The records follow the queues.

std::string producer_element(std::string_view prefix, std::string_view producer,
                             std::string_view rest = {}) {
  std::string name(prefix);
  object::ByteWriter(name).sized(producer);
  return name.append(rest);
}

// The separator makes the end of a producer's queue a name of its own.
std::string queue_begin(std::string_view producer) {
  return producer_element(kQueuePrefix, producer, "0");
}
std::string queue_end(std::string_view producer) {
  return producer_element(kQueuePrefix, producer, "1");
}
std::string queued_name(std::string_view producer, std::string_view iid, StreamId id) {
  return queue_begin(producer).append(StreamRef::id_bytes(id)).append(iid);
}

struct QueuedRecord {
  explicit QueuedRecord(std::string_view name) {
    object::ByteReader in(name.substr(kQueuePrefix.size()));
    producer = in.sized();
    id = StreamRef::id_in(in.raw(1 + sizeof(StreamId)));
    iid = in.raw(in.remaining());
  }
  std::string_view producer, iid;
  StreamId id;
};

// The queues are left out of patches, because they follow from the records.
bool is_patched(std::string_view name) {
  return name == kLimitsName || name == kCountsName || name.starts_with(kRecordPrefix);
}

struct PatchedElement {
  std::string_view name;
  std::optional<std::pair<uint64_t, uint64_t>> value = {};

  bool is_valid() const {
    if (name == kCountsName) return value.has_value();
    if (name == kLimitsName) {
      return value && value->first >= 1 && value->second >= 1 &&
             std::cmp_less_equal(value->first, StreamIdempotency::kDurationMaxS) &&
             std::cmp_less_equal(value->second, StreamIdempotency::kRecordsMax);
    }
    if (!name.starts_with(kRecordPrefix)) return false;
    object::ByteReader in(name.substr(kRecordPrefix.size()));
    return !in.sized().empty();
  }
};

}  // namespace

std::string automatic_iid(Args fields) {
  XXH128_hash_t sum{}, parity{};
  std::string bytes;
  for (size_t at = 0; at + 1 < fields.size(); at += 2) {
    bytes = fields[at];
    object::ByteWriter(bytes).fixed64(fields[at].size());
    bytes += fields[at + 1];
    const XXH128_hash_t hash = XXH3_128bits(bytes.data(), bytes.size());
    sum = {sum.low64 + hash.low64, sum.high64 + hash.high64};
    parity = {parity.low64 ^ hash.low64, parity.high64 ^ hash.high64};
  }
  std::string iid;
  object::ByteWriter out(iid);
  out.fixed64(sum.low64 ^ std::rotl(parity.high64, 1));
  out.fixed64(sum.high64 ^ std::rotl(parity.low64, 1));
  return iid;
}

StreamProducers::StreamProducers(StreamRef& stream, const EngineSettings& settings)
    : stream_(stream) {
  const Pair defaults(settings.stream_idmp_duration_s, settings.stream_idmp_records_max);
  std::tie(limits_.duration_s, limits_.records_max) = read(kLimitsName).value_or(defaults);
}

StreamIdempotency StreamProducers::save(StreamRef& stream) {
  StreamProducers producers(stream);
  StreamIdempotency state;
  if (const auto limits = producers.read(kLimitsName))
    state.limits = {limits->first, limits->second};
  std::tie(state.added, state.duplicates) = producers.read(kCountsName).value_or(Pair());
  const auto add_record = [&](std::string_view name, std::string_view /*value*/) {
    const QueuedRecord queued(name);
    const auto id = producers.read(producer_element(kRecordPrefix, queued.producer, queued.iid));
    if (id != Pair(queued.id.ms, queued.id.sequence)) return true;  // The iid was used again.
    if (state.producers.empty() || state.producers.back().name != queued.producer) {
      state.producers.push_back({std::string(queued.producer)});
    }
    state.producers.back().records.emplace_back(queued.iid, queued.id);
    return true;
  };
  stream.walk(kQueuePrefix, kRecordPrefix, StreamRef::Way::forward, add_record);
  return state;
}

void StreamProducers::restore(StreamRef& stream, const StreamIdempotency& state) {
  StreamProducers producers(stream);
  if (state.limits != Limits())
    producers.write(kLimitsName, {state.limits.duration_s, state.limits.records_max});
  producers.write(kCountsName, {state.added, state.duplicates});
  for (const auto& producer : state.producers) {
    for (const auto& [iid, id] : producer.records) producers.insert(producer.name, iid, id);
  }
}

// ---- patches

std::vector<std::string> StreamProducers::patches_of(StreamRef& stream) {
  std::vector<std::string> names;
  stream.walk(kCountsName, StreamRef::entry_name({}), StreamRef::Way::forward,
              [&](std::string_view name, std::string_view /*value*/) {
                if (is_patched(name)) names.emplace_back(name);
                return true;
              });
  return patches_of(stream, std::vector<std::string_view>(names.begin(), names.end()));
}

std::vector<std::string> StreamProducers::patches_of(StreamRef& stream,
                                                     const std::vector<std::string_view>& names) {
  constexpr size_t kPatchBytes = size_t{64} << 10;
  std::vector<std::string> patches;
  std::string scratch;
  for (const std::string_view name : names) {
    if (!is_patched(name)) continue;
    const std::string_view value = stream.get(name, scratch).value_or(std::string_view());
    if (value.empty() && !name.starts_with(kRecordPrefix)) continue;
    if (patches.empty() || patches.back().size() >= kPatchBytes) patches.emplace_back();
    object::ByteWriter out(patches.back());
    out.sized(name);
    out.sized(value);
  }
  return patches;
}

bool StreamProducers::apply_patch(StreamRef& stream, std::string_view patch) {
  std::vector<PatchedElement> elements;
  for (object::ByteReader in(patch); in.remaining() > 0;) {
    PatchedElement element{in.sized()};
    object::ByteReader value(in.sized());
    if (value.remaining() > 0) element.value = Pair{value.varint(), value.varint()};
    if (!in.ok() || !value.finished() || !element.is_valid()) return false;
    elements.push_back(element);
  }
  StreamProducers producers(stream);
  for (const PatchedElement& element : elements)
    producers.patch_element(element.name, element.value);
  return true;
}

void StreamProducers::patch_element(std::string_view name, std::optional<Pair> value) {
  if (!name.starts_with(kRecordPrefix)) {
    if (value) write(name, *value);
    return;
  }
  object::ByteReader in(name.substr(kRecordPrefix.size()));
  const std::string_view producer = in.sized();
  const std::string_view iid = in.raw(in.remaining());
  if (const auto old = read(name)) {
    const std::string queued = queued_name(producer, iid, {old->first, old->second});
    if (stream_.has(queued)) stream_.remove_metadata(queued);
    stream_.remove_metadata(name);
  }
  if (value) insert(producer, iid, {value->first, value->second});
}

// ---- records

std::optional<StreamProducers::Pair> StreamProducers::read(std::string_view name) {
  std::string scratch;
  const auto value = stream_.get(name, scratch);
  if (!value) return std::nullopt;
  object::ByteReader in(*value);
  return Pair{in.varint(), in.varint()};
}

void StreamProducers::write(std::string_view name, Pair value) {
  stream_.put_metadata(name, wire::encode(value));
}

void StreamProducers::set_limits(const Limits& limits) {
  write(kLimitsName, {limits.duration_s, limits.records_max});
  if (std::exchange(limits_, limits) == limits) return;
  const size_t first = stream_.rank_of(kQueuePrefix);
  for (size_t left = stream_.rank_of(kRecordPrefix) - first; left > 0; --left) {
    remove_queued(stream_.name_at(first));
  }
}

bool StreamProducers::has_expired(StreamId id) const {
  const uint64_t now_ms = stream_.space_.now_ms();
  return id.ms < now_ms && (now_ms - id.ms) / 1000 >= limits_.duration_s;
}

std::optional<StreamId> StreamProducers::find(std::string_view producer, std::string_view iid) {
  const auto record = read(producer_element(kRecordPrefix, producer, iid));
  if (!record || has_expired({record->first, record->second})) return std::nullopt;
  return StreamId{record->first, record->second};
}

void StreamProducers::insert(std::string_view producer, std::string_view iid, StreamId id) {
  write(producer_element(kRecordPrefix, producer, iid), {id.ms, id.sequence});
  stream_.put_metadata(queued_name(producer, iid, id), "");
}

void StreamProducers::add(std::string_view producer, std::string_view iid, StreamId id) {
  const auto [added, duplicates] = read(kCountsName).value_or(Pair());
  write(kCountsName, {added + 1, duplicates});
  insert(producer, iid, id);
  const size_t oldest = stream_.rank_of(queue_begin(producer));
  size_t records = stream_.rank_of(queue_end(producer)) - oldest;
  if (records <= limits_.records_max) remove_some_expired(added);
  for (; records > limits_.records_max; --records) remove_queued(stream_.name_at(oldest));
}

void StreamProducers::count_duplicate() {
  const auto [added, duplicates] = read(kCountsName).value_or(Pair());
  write(kCountsName, {added, duplicates + 1});
}

// The iid may have been used again, after it had expired or on the other side of a partition.
void StreamProducers::remove_queued(const std::string& name) {
  const QueuedRecord queued(name);
  const std::string record = producer_element(kRecordPrefix, queued.producer, queued.iid);
  if (read(record) == Pair(queued.id.ms, queued.id.sequence)) stream_.remove_metadata(record);
  stream_.remove_metadata(name);
}

// At a steady rate of new records, about one in kSamples has expired and is still stored.
void StreamProducers::remove_some_expired(uint64_t seed) {
  constexpr unsigned kSamples = 4;
  const size_t first = stream_.rank_of(kQueuePrefix);
  size_t records = stream_.rank_of(kRecordPrefix) - first;
  for (unsigned sample = 0; sample < kSamples && records > 0; ++sample) {
    seed = XXH3_64bits(&seed, sizeof seed);
    const std::string name = stream_.name_at(first + seed % records);
    if (!has_expired(QueuedRecord(name).id)) continue;
    remove_queued(name);
    --records;
  }
}

StreamProducers::Stats StreamProducers::stats() {
  Stats stats;
  std::tie(stats.added, stats.duplicates) = read(kCountsName).value_or(Pair());
  std::string last;
  stream_.walk(kQueuePrefix, kRecordPrefix, StreamRef::Way::forward,
               [&](std::string_view name, std::string_view /*value*/) {
                 const QueuedRecord record(name);
                 if (has_expired(record.id)) return true;
                 ++stats.records;
                 if (last != record.producer) ++stats.producers;
                 last = record.producer;
                 return true;
               });
  return stats;
}

}  // namespace quorate::redis
