#include "types/time_series/series_ref.h"

#include <algorithm>
#include <bit>
#include <iterator>
#include <utility>

#include "quorate/object/string_object.h"

namespace quorate::redis::series {
namespace {

constexpr std::string_view kChunks = "\1", kLoose = "\2", kEndOfParts = "\3";
constexpr size_t kLooseNameBytes = 9, kChunkNameBytes = 20;
constexpr size_t kLooseMax = 128;
// Loose samples are appended to a chunk until it has this size.
constexpr size_t kFullChunkBytes = 640;
constexpr unsigned kLastClass = 63;

std::string class_prefix(unsigned its_class) { return {kChunks[0], static_cast<char>(its_class)}; }

std::string payload_of(double value) {
  std::string payload;
  object::ByteWriter(payload).fixed64(std::bit_cast<uint64_t>(value));
  return payload;
}

double value_in(std::string_view payload) {
  return std::bit_cast<double>(object::ByteReader(payload).fixed64());
}

// Of two samples with the same timestamp, the one of `newer` remains.
std::vector<Sample> united(std::span<const Sample> older, std::span<const Sample> newer) {
  std::vector<Sample> all;
  all.reserve(older.size() + newer.size());
  std::ranges::set_union(newer, older, std::back_inserter(all), {}, &Sample::time, &Sample::time);
  return all;
}

}  // namespace

Chunk Chunk::of(std::span<const Sample> samples) {
  const TimeRange span{samples.front().time, samples.back().time};
  const auto width = static_cast<unsigned>(std::bit_width(span.to - span.from));
  std::string name =
      sortable_name(sortable_name(class_prefix(kLastClass - width), span.from), span.to);
  append_sortable(name, static_cast<uint16_t>(samples.size()));
  Compressor compressor(samples.front());
  for (const Sample sample : samples.subspan(1)) compressor.add(sample);
  return {std::move(name), payload_of(samples.front().value).append(compressor.bytes()), span,
          samples.size()};
}

std::optional<Chunk> Chunk::named(std::string_view name) {
  const auto time_at = [name](size_t at) { return object::get_big_endian<uint64_t>(&name[at]); };
  Chunk chunk{std::string(name), {}};
  if (name.starts_with(kLoose) && name.size() == kLooseNameBytes) {
    chunk.span = {time_at(1), time_at(1)};
    chunk.count = 1;
  } else if (name.starts_with(kChunks) && name.size() >= kChunkNameBytes) {
    chunk.span = {time_at(2), time_at(10)};
    chunk.count = object::get_big_endian<uint16_t>(&name[18]);
  }
  if (chunk.count == 0 || chunk.span.from > chunk.span.to || chunk.span.to > kTimeMax)
    return std::nullopt;
  return chunk;
}

bool Chunk::has_mark() const { return name.size() > kChunkNameBytes; }

std::vector<Sample> Chunk::samples() const {
  std::vector<Sample> all;
  all.reserve(count);
  const size_t head = std::min(payload.size(), sizeof(double));
  decompress({span.from, value_in(payload)}, count, std::string_view(payload).substr(head), all);
  return all;
}

// ---- metadata

SeriesRef::SeriesRef(coordinator::KeySpace& space, const coordinator::KeyRef& key)
    : parts_(space, key, kType) {
  std::string scratch;
  if (key.exists) root_ = Root::decode(parts_.part({}, scratch).value_or(""), key.key.name);
}

void SeriesRef::create(const Root& root, const Labels& labels) {
  root_ = root;
  parts_.reset(root.encode(key().name));
  if (!labels.empty()) set_labels(labels);
}

void SeriesRef::write(std::string_view name, std::string_view payload, Notice notice) {
  cached_ = {};
  if (notice == Notice::event) return parts_.put(name, payload);
  parts_.note(name, payload);
}

void SeriesRef::save_root_as(std::string_view name, Notice notice) {
  write({}, root_.encode(name), notice);
}

Labels SeriesRef::labels() {
  std::string scratch;
  return decode_labels(parts_.part(kLabelsId.substr(1), scratch).value_or(""));
}

void SeriesRef::set_labels(const Labels& labels) {
  parts_.put(kLabelsId.substr(1), encode_labels(labels));
}

// ---- reading

// Segments that are on disk stay there, so that a long range needs little memory.
void SeriesRef::scan(std::string_view from, std::string_view until, Direction direction,
                     const VisitPart& visit) {
  using Way = storage::ElementTree::Way;
  const storage::Collection& elements = parts_.elements();
  const storage::ElementTree& tree = elements.tree();
  const bool ascends = direction == Direction::forward;
  const std::string start = std::string(1, static_cast<char>(kType)).append(ascends ? from : until);
  const auto visit_block = [&](const storage::ElementBlock& block) {
    for (size_t i = 0; i < block.size(); ++i) {
      const storage::ElementView element = block.at(ascends ? i : block.size() - 1 - i);
      if (!elements.is_shown(element)) continue;
      const std::string_view name = CompositeRef::name_of(element);
      if (ascends ? name >= until : name < from) return false;
      if (name >= from && name < until && !visit(name, element)) return false;
    }
    return true;
  };
  // The rank before the first one wraps around, and so ends the loop.
  size_t rank = tree.sum_before(tree.order_of(start)).count - (ascends ? size_t{0} : size_t{1});
  while (rank < tree.size()) {
    const storage::ElementTree::Leaf leaf = tree.leaf_at(rank);
    if (!tree.visit_leaf(*leaf.block, ascends ? Way::forward : Way::backward, visit_block)) return;
    rank = ascends ? leaf.end : leaf.begin - 1;
  }
}

// Returns all chunks that overlap the range. After `enough` chunks of a class, it shortens the
// range at the end that `direction` reaches last.
std::vector<Chunk> SeriesRef::chunks_in(TimeRange& range, Direction direction, size_t enough) {
  std::vector<Chunk> chunks;
  std::string scratch;
  for (unsigned next = 0; next <= kLastClass;) {
    const auto first = parts_.first_in(class_prefix(next), class_prefix(kLastClass + 1));
    if (!first) break;
    const unsigned its_class = static_cast<uint8_t>((*first)[1]);
    next = its_class + 1;
    const uint64_t reach = uint64_t{1} << (kLastClass - its_class);
    const size_t begin = chunks.size();
    const auto collect = [&](std::string_view name, const storage::ElementView& element) {
      std::optional<Chunk> chunk = Chunk::named(name);
      if (!chunk) return true;
      const uint64_t time = chunk->span.from;
      const bool has_enough = chunks.size() - begin >= enough;
      if (has_enough && direction == Direction::forward && time > range.from) {
        range.to = std::min(range.to, time - 1);
        return false;
      }
      if (has_enough && direction == Direction::backward && time + reach <= range.to) {
        range.from = std::max(range.from, time + reach);
        return false;
      }
      if (chunk->span.to < range.from) return true;
      chunk->payload = parts_.space().text_of(element, scratch);
      chunks.push_back(*std::move(chunk));
      return true;
    };
    scan(sortable_name(class_prefix(its_class), range.from - std::min(range.from, reach)),
         sortable_name(class_prefix(its_class), range.to + 1), direction, collect);
  }
  std::erase_if(chunks, [&](const Chunk& chunk) {
    return chunk.span.from > range.to || chunk.span.to < range.from;
  });
  return chunks;
}

// Concurrent writes of one timestamp are siblings. They cannot be summed, because each may include
// the value that both have replaced.
double SeriesRef::value_of(const storage::ElementView& loose) {
  if (loose.state.form == storage::Form::raw) [[likely]]
    return value_in(loose.state.payload);
  const DuplicatePolicy policy =
      root_.policy == DuplicatePolicy::sum ? DuplicatePolicy::last : root_.policy;
  std::optional<double> newer;
  const object::Object versions = storage::object_of(loose.state);
  for (const auto& sibling : object::read_siblings(versions, parts_.space().actors())) {
    const double older = value_in(sibling.bytes.view());
    newer = newer ? resolve_duplicate(policy, older, *newer).value_or(*newer) : older;
  }
  return newer.value_or(kNan);
}

std::vector<Sample> SeriesRef::loose_in(TimeRange range) {
  std::vector<Sample> samples;
  scan(sortable_name(kLoose, range.from), sortable_name(kLoose, range.to + 1), Direction::forward,
       [&](std::string_view name, const storage::ElementView& element) {
         if (name.size() == kLooseNameBytes)
           samples.push_back({object::get_big_endian<uint64_t>(&name[1]), value_of(element)});
         return true;
       });
  return samples;
}

SeriesRef::Window SeriesRef::read(TimeRange range, Direction direction, size_t chunks) {
  Window window{range};
  std::vector<Chunk> found = chunks_in(window.range, direction, chunks);
  if (window.range.to < range.to) window.rest = {window.range.to + 1, range.to};
  if (window.range.from > range.from) window.rest = {range.from, window.range.from - 1};
  // This order decides between equal timestamps, and so must not depend on the range.
  std::ranges::sort(found, {}, [](const Chunk& of) { return std::string_view(of.name).substr(2); });
  std::vector<Sample>& all = window.samples;
  for (const Chunk& chunk : found) {
    std::vector<Sample> samples = chunk.samples();
    std::erase_if(samples, [&](Sample sample) { return !window.range.contains(sample.time); });
    const auto overlap = std::ranges::lower_bound(all, chunk.span.from, {}, &Sample::time);
    if (overlap != all.end()) samples = united({overlap, all.end()}, samples);
    all.erase(overlap, all.end());
    all.insert(all.end(), samples.begin(), samples.end());
  }
  if (const auto loose = loose_in(window.range); !loose.empty()) all = united(all, loose);
  return window;
}

SeriesRef::Window SeriesRef::read_around(uint64_t time) {
  Window window = read({0, time}, Direction::backward, 1);
  if (time == kTimeMax) return window;
  const Window later = read({time + 1, kTimeMax}, Direction::forward, 1);
  window.range.to = later.range.to;
  window.samples.insert(window.samples.end(), later.samples.begin(), later.samples.end());
  return window;
}

// A caller that needs a second window may alternate between the directions, as twa does.
std::optional<Sample> SeriesRef::first_in(TimeRange range, Direction direction) {
  const bool ascends = direction == Direction::forward;
  while (range.from <= range.to) {
    if (const uint64_t start = ascends ? range.from : range.to; !cached_.range.contains(start)) {
      const bool is_first = cached_.range.from > cached_.range.to;
      cached_ = is_first ? read(range, direction, 1) : read_around(start);
    }
    const std::vector<Sample>& all = cached_.samples;
    const auto begin = std::ranges::lower_bound(all, range.from, {}, &Sample::time);
    const auto end = std::ranges::upper_bound(all, range.to, {}, &Sample::time);
    if (begin != end) return ascends ? *begin : *std::prev(end);
    if (ascends) {
      range.from = cached_.range.to + 1;
    } else if (cached_.range.from == 0) {
      break;
    } else {
      range.to = cached_.range.from - 1;
    }
  }
  return std::nullopt;
}

// The newest sample is a loose one, unless another region has deleted that concurrently.
std::optional<Sample> SeriesRef::newest() {
  const size_t end = parts_.rank_of(kEndOfParts);
  const auto last = end == 0 ? std::nullopt : Chunk::named(parts_.name_at(end - 1));
  const uint64_t from = last && last->is_loose() ? last->span.from : 0;
  return first_in({from, kTimeMax}, Direction::backward);
}

std::optional<Sample> SeriesRef::newest_for_write() {
  const storage::Collection& elements = parts_.elements();
  const size_t end = parts_.rank_of(kEndOfParts);
  if (end == 0 || parts_.space().may_conflict()) return newest();
  const storage::ElementView last = elements.tree().at(end - 1);
  const std::string_view name = CompositeRef::name_of(last);
  if (!name.starts_with(kLoose) || name.size() != kLooseNameBytes) return newest();
  return Sample{std::min(object::get_big_endian<uint64_t>(&name[1]), kTimeMax), value_of(last)};
}

uint64_t SeriesRef::retained_from(uint64_t newest_time) const {
  return root_.retention_ms == 0 ? 0 : newest_time - std::min(newest_time, root_.retention_ms);
}

TimeRange SeriesRef::retained() {
  if (root_.retention_ms == 0) return {};
  return {retained_from(newest().value_or(Sample()).time), kTimeMax};
}

std::vector<SeriesRef::Extent> SeriesRef::extents() {
  std::vector<Extent> all;
  scan(kChunks, kEndOfParts, Direction::forward,
       [&](std::string_view name, const storage::ElementView& element) {
         if (const auto chunk = Chunk::named(name)) {
           all.push_back({chunk->span, static_cast<uint32_t>(chunk->count),
                          static_cast<uint32_t>(element.state.payload.size()), chunk->is_loose()});
         }
         return true;
       });
  std::ranges::sort(all, {}, [](const Extent& extent) { return extent.span.from; });
  return all;
}

// Only chunks that overlap something else or an end of the range are decompressed.
uint64_t SeriesRef::count(const std::vector<Extent>& all, TimeRange range) {
  uint64_t total = 0;
  for (size_t begin = 0, end = 0; begin < all.size(); begin = end) {
    TimeRange span = all[begin].span;
    for (; end < all.size() && all[end].span.from <= span.to; ++end)
      span.to = std::max(span.to, all[end].span.to);
    if (end == begin + 1 && range.contains(span.from) && range.contains(span.to)) {
      total += all[begin].count;
      continue;
    }
    span = {std::max(span.from, range.from), std::min(span.to, range.to)};
    visit(span, Direction::forward, [&total](Sample) { return ++total != 0; });
  }
  return total;
}

// ---- writing

void SeriesRef::put(Sample sample, Notice notice) {
  write(sortable_name(kLoose, sample.time), payload_of(sample.value), notice);
  if (notice == Notice::quiet || parts_.size() <= kLooseMax) return;
  if (parts_.size() > parts_.rank_of(kLoose) + kLooseMax) close_chunks();
}

void SeriesRef::put_chunk(const Chunk& chunk) {
  std::string name = chunk.name;
  if (parts_.space().may_conflict()) append_sortable(name, object::key_hash(chunk.payload, 0));
  write(name, chunk.payload, Notice::event);
}

// Also drops what is beyond the retention, except for what the open buckets of rules still need.
void SeriesRef::close_chunks() {
  const std::vector<Sample> loose = loose_in({});
  if (loose.empty()) return;
  const uint64_t newest_time = loose.back().time;
  uint64_t keep_from = retained_from(newest_time);
  for (const Rule& rule : root_.rules)
    keep_from = std::min(keep_from, rule.buckets.at(std::max(keep_from, uint64_t{1}) - 1).begin);
  std::span<const Sample> rest(loose.data(), loose.size() - 1);
  while (!rest.empty()) rest = rest.subspan(move_into_chunk(rest));
  parts_.remove_range(kLoose, sortable_name(kLoose, newest_time));
  if (keep_from != 0) erase_chunks({0, keep_from - 1}, false);
  cached_ = {};
}

// Writes the first samples that belong into one chunk, and returns their number.
size_t SeriesRef::move_into_chunk(std::span<const Sample> loose) {
  const uint64_t time = loose.front().time;
  TimeRange earlier{0, time};
  std::vector<Chunk> old = chunks_in(earlier, Direction::backward, 1);
  const auto end_of = [](const Chunk& chunk) { return chunk.span.to; };
  std::ranges::sort(old, std::greater(), end_of);
  size_t taken = std::min(loose.size(), Chunk::kSamplesMax);
  TimeRange later{time + 1, loose[taken - 1].time};
  if (later.from <= later.to) {
    for (const Chunk& chunk : chunks_in(later, Direction::forward, 2)) {
      if (chunk.span.from > time) later.to = std::min(later.to, chunk.span.from - 1);
    }
    while (loose[taken - 1].time > later.to) --taken;
  }
  // Every chunk that has the first timestamp within its span is rewritten, or else a small one
  // before it.
  const bool appends = !old.empty() && old[0].payload.size() < kFullChunkBytes &&
                       old[0].count + taken <= Chunk::kSamplesMax;
  const auto covering =
      std::ranges::count_if(old, [&](const Chunk& of) { return end_of(of) >= time; });
  old.resize(std::max<size_t>(static_cast<size_t>(covering), appends ? 1 : 0));
  std::ranges::sort(old, {}, [](const Chunk& of) { return std::string_view(of.name).substr(2); });
  std::vector<Sample> all;
  for (const Chunk& chunk : old) {
    all = united(all, chunk.samples());
    parts_.remove(chunk.name);
  }
  all = united(all, loose.first(taken));
  std::span<const Sample> rest = all;
  for (size_t pieces = (all.size() - 1) / Chunk::kSamplesMax + 1; pieces > 0; --pieces) {
    const size_t size = rest.size() / pieces;
    put_chunk(Chunk::of(rest.first(size)));
    rest = rest.subspan(size);
  }
  return taken;
}

// Removes the chunks within the range. If `cuts`, it also shortens those that overlap it.
void SeriesRef::erase_chunks(TimeRange range, bool cuts) {
  constexpr size_t kChunksAtOnce = 256;
  for (TimeRange rest = range; rest.from <= rest.to;) {
    TimeRange part = rest;
    for (const Chunk& chunk : chunks_in(part, Direction::forward, kChunksAtOnce)) {
      std::vector<Sample> kept;
      if (chunk.span.from < range.from || chunk.span.to > range.to) {
        if (!cuts) continue;
        kept = chunk.samples();
        if (std::erase_if(kept, [&](Sample sample) { return range.contains(sample.time); }) == 0)
          continue;
      }
      parts_.remove(chunk.name);
      if (!kept.empty()) put_chunk(Chunk::of(kept));
    }
    rest.from = part.to + 1;
  }
}

SeriesRef::Deletion SeriesRef::last_deletion() {
  std::string scratch;
  object::ByteReader in(parts_.part(kDeletionId.substr(1), scratch).value_or(""));
  return {in.varint(), {in.varint(), in.varint()}};
}

void SeriesRef::erase(TimeRange range) {
  std::string deletion;
  for (const uint64_t number : {last_deletion().number + 1, range.from, range.to})
    object::ByteWriter(deletion).varint(number);
  write(kDeletionId.substr(1), deletion, Notice::event);
  if (range.from > range.to) return;
  erase_chunks(range, true);
  parts_.remove_range(sortable_name(kLoose, range.from), sortable_name(kLoose, range.to + 1));
  cached_ = {};
  const std::optional<Sample> last = first_in({}, Direction::backward);
  if (last && !parts_.has(sortable_name(kLoose, last->time))) put(*last);
}

}  // namespace quorate::redis::series
