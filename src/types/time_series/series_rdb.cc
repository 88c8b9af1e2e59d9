// Converts between time series and the RDB values of RedisTimeSeries (TSDB-TYPE). Version 9 is:
//
//   value = key, retention, chunk size, encoding, newest timestamp, newest value, samples, policy,
//           has source [, source], IGNORE's two values, count, label …, count, rule …, count, chunk
//           …
//
// Every version is read, and a series is written in the oldest one that holds it, so that older
// servers can load it. Only the samples within the retention are converted.
#include <algorithm>
#include <bit>
#include <cfloat>
#include <cmath>
#include <iterator>
#include <string>
#include <utility>
#include <vector>

#include "quorate/cluster/data_format.h"

#include "types/module_type.h"
#include "types/time_series/compaction.h"
#include "types/time_series/series_type.h"

namespace quorate::redis::series {
namespace {

constexpr std::string_view kSeriesRule =
    "a time series must be well-formed, with at most 256 rules and ascending timestamps below 2^63";

// The first versions with these changes.
constexpr unsigned kEncodingSince = 1;
constexpr unsigned kChunksSince =
    2;  // Before, the chunk size counts samples, and they form a list.
constexpr unsigned kPolicySince = 3;  // It also flags the empty state of a rule with one number.
constexpr unsigned kOverflowSince = 4;
// RedisTimeSeries 1.6. No older version is written, because RESTORE drops the links of those.
constexpr unsigned kRestoredLinksSince = 5;
constexpr unsigned kAlignmentSince = 6;  // It adds twa, and removes the flag of min, max and range.
// From this version on, `first` is the only rule with a single number that also saves the flag.
constexpr unsigned kBareNumberSince = 7;
constexpr unsigned kIgnoreSince = 8;
constexpr unsigned kNanSince = 9;  // Redis 8.6

constexpr uint64_t kUncompressed = 1, kCompressed = 2, kNoBucket = UINT64_MAX;
constexpr size_t kPlainSampleBytes = 16;

using Fields = std::vector<ModuleValue::Field>;

template <class... Values>
void add_fields(Fields& fields, Values... values) {
  (fields.emplace_back(std::move(values)), ...);
}

uint64_t flag_of(bool is_set) { return is_set ? 1 : 0; }

// ---- saving

void save_weighted_average(Fields& fields, const Summary& summary, Bucket bucket,
                           std::optional<Sample> before) {
  double area = summary.area;
  if (before && summary.valid != 0 && summary.last.time != bucket.begin) {
    area = summary.weighted_average(bucket, {before}) *
           static_cast<double>(summary.last.time - bucket.begin);
  }
  const Sample previous = summary.valid == 0 ? before.value_or(Sample()) : summary.last;
  add_fields(fields, area, previous.time, previous.value, bucket.begin, bucket.end,
             before ? bucket.begin : summary.first.time, summary.last.time, flag_of(!before),
             summary.valid, flag_of(false));
}

unsigned oldest_version_of(const Rule& rule) {
  if (rule.aggregator >= Aggregator::count_nan) return kNanSince;
  const bool is_plain = rule.aggregator != Aggregator::twa && rule.buckets.alignment == 0;
  return is_plain ? kRestoredLinksSince : kAlignmentSince;
}

unsigned oldest_version_of(const Root& root, bool has_nan) {
  if (has_nan) return kNanSince;
  const bool ignores = root.ignored_time_ms != 0 || root.ignored_difference != 0;
  unsigned version = ignores ? kIgnoreSince : kRestoredLinksSince;
  for (const Rule& rule : root.rules) version = std::max(version, oldest_version_of(rule));
  return version;
}

void save_rule(ModuleValue& value, SeriesRef& series, const Rule& rule,
               std::optional<Sample> newest) {
  Fields& fields = value.fields;
  const Bucket bucket = newest ? rule.buckets.at(newest->time) : Bucket();
  const Summary of = newest ? summary_of_open(series, rule, bucket) : Summary();
  const bool is_empty = of.valid == 0;
  // In older versions an open bucket has a sample.
  const bool is_open = value.version >= kNanSince ? newest.has_value() : !is_empty;
  add_fields(fields, rule.destination, rule.buckets.duration);
  if (value.version >= kAlignmentSince) add_fields(fields, rule.buckets.alignment);
  add_fields(fields, uint64_t{std::to_underlying(rule.aggregator)},
             is_open ? bucket.begin : kNoBucket);
  if (value.version >= kNanSince) add_fields(fields, flag_of(of.concerns(rule.aggregator)));
  switch (rule.aggregator) {
    case Aggregator::min:
    case Aggregator::max:
    case Aggregator::range:
      add_fields(fields, is_empty ? -DBL_MAX : of.max, is_empty ? DBL_MAX : of.min);
      if (value.version < kAlignmentSince)
        add_fields(fields, std::string(1, is_empty ? '\1' : '\0'));
      return;
    case Aggregator::first:
      return add_fields(fields, of.first.value, flag_of(is_empty));
    case Aggregator::avg:
      return add_fields(fields, std::isinf(of.sum) ? of.result(Aggregator::avg) : of.sum,
                        static_cast<double>(of.valid), flag_of(std::isinf(of.sum)));
    case Aggregator::std_p:
    case Aggregator::std_s:
    case Aggregator::var_p:
    case Aggregator::var_s:
      return add_fields(fields, of.sum, static_cast<double>(of.squares), of.valid);
    case Aggregator::twa:
      return save_weighted_average(fields, of, bucket, sample_before(series, bucket));
    case Aggregator::last:
      add_fields(fields, of.last.value);
      break;
    default:
      add_fields(fields, of.result(rule.aggregator));
  }
  if (value.version < kBareNumberSince) add_fields(fields, flag_of(is_empty));
}

// Fills chunks in the format of RDB files.
class ChunkWriter {
 public:
  // Small chunks would make a value of many more fields.
  ChunkWriter(Fields& fields, const Root& root)
      : fields_(fields),
        capacity_(
            std::max<uint64_t>(root.chunk_bytes / kPlainSampleBytes * kPlainSampleBytes, 4096)),
        is_compressed_(root.is_compressed) {}

  void add(Sample sample) {
    const bool is_full = is_compressed_
                             ? compressor_.bits() + Compressor::kSampleBitsMax > 8 * capacity_
                             : plain_.size() == capacity_;
    if (is_full) flush();
    if (!is_compressed_) {
      object::ByteWriter(plain_).fixed64(sample.time);
      object::ByteWriter(plain_).fixed64(std::bit_cast<uint64_t>(sample.value));
    } else if (count_ == 0) {
      compressor_ = Compressor(sample);
    } else {
      compressor_.add(sample);
    }
    if (count_++ == 0) first_ = sample;
  }
  // Returns the number of chunks. An empty series has one.
  uint64_t finish() {
    flush();
    return chunks_;
  }

 private:
  void flush() {
    std::string bytes =
        is_compressed_ ? std::string(compressor_.bytes()) : std::exchange(plain_, {});
    bytes.resize(capacity_);
    const GorillaState& last = compressor_.state();
    if (is_compressed_) {
      add_fields(fields_, capacity_, count_, uint64_t{compressor_.bits()},
                 std::bit_cast<uint64_t>(first_.value), first_.time, last.time, last.delta,
                 last.value_bits, uint64_t{last.leading}, uint64_t{last.trailing});
    } else {
      add_fields(fields_, first_.time, count_, capacity_);
    }
    add_fields(fields_, std::move(bytes));
    ++chunks_;
    count_ = 0;
  }

  Fields& fields_;
  const uint64_t capacity_;
  const bool is_compressed_;
  Compressor compressor_{Sample()};
  std::string plain_;
  Sample first_;
  uint64_t count_ = 0, chunks_ = 0;
};

ModuleValue save_series(coordinator::KeySpace& space, const coordinator::KeyRef& key) {
  SeriesRef series(space, key);
  const Root& root = series.root();
  const std::optional<Sample> newest = series.newest();
  Fields chunk_fields;
  ChunkWriter chunks(chunk_fields, root);
  uint64_t samples = 0;
  bool has_nan = false;
  series.visit(series.retained(), Direction::forward, [&](Sample sample) {
    chunks.add(sample);
    has_nan = has_nan || std::isnan(sample.value);
    return ++samples != 0;
  });

  // Release 0.14.0 reads only the newest version.
  const bool is_upgraded = space.store().log().may_write(cluster::kSharedCacheFormat);
  ModuleValue value{ValueType::time_series,
                    is_upgraded ? oldest_version_of(root, has_nan) : kNanSince};
  Fields& fields = value.fields;
  add_fields(fields, std::string(key.key.name), root.retention_ms, root.chunk_bytes,
             root.is_compressed ? kCompressed : kUncompressed, newest.value_or(Sample()).time,
             newest.value_or(Sample()).value, samples, uint64_t{std::to_underlying(root.policy)},
             flag_of(root.source.has_value()));
  if (root.source) add_fields(fields, *root.source);
  if (value.version >= kIgnoreSince) {
    add_fields(fields, root.ignored_time_ms, root.ignored_difference);
  }
  const Labels labels = series.labels();
  add_fields(fields, uint64_t{labels.size()});
  for (const auto& [name, text] : labels) add_fields(fields, name, text);
  add_fields(fields, uint64_t{root.rules.size()});
  for (const Rule& rule : root.rules) save_rule(value, series, rule, newest);
  add_fields(fields, chunks.finish());
  std::ranges::move(chunk_fields, std::back_inserter(fields));
  return value;
}

// ---- loading

struct SeriesImage {
  std::string name;
  Root root = {};
  Labels labels = {};
  std::vector<Chunk> chunks = {};
  std::vector<Sample> tail = {};  // the newest samples
  uint64_t newest_time = 0;
};

uint64_t count_in(double number) {
  return number >= 0 && number < 0x1p63 ? static_cast<uint64_t>(number) : 0;
}

// Returns a summary that gives the right result for this aggregator.
Summary load_summary(ModuleFields& in, unsigned version, Aggregator aggregator, bool is_open) {
  Summary of{.valid = flag_of(version >= kNanSince ? in.next<uint64_t>() != 0 : is_open)};
  const double number = in.next<double>();
  of.sum = of.max = of.first.value = of.last.value = number;
  of.wide_sum = number;
  const bool has_one_number = aggregator == Aggregator::sum || aggregator == Aggregator::count ||
                              aggregator == Aggregator::last;
  const bool has_flag =
      aggregator == Aggregator::first || (has_one_number && version < kBareNumberSince);
  const bool is_flagged_empty = has_flag && version >= kPolicySince && in.next<uint64_t>() != 0;
  switch (aggregator) {
    case Aggregator::min:
    case Aggregator::max:
    case Aggregator::range:
      of.min = in.next<double>();
      if (of.min > of.max) of.valid = 0;
      if (version < kAlignmentSince && in.next<std::string>().starts_with('\1')) of.valid = 0;
      break;
    case Aggregator::first:  // Not every release maintains the flag of the others.
      if (is_flagged_empty) of.valid = 0;
      break;
    case Aggregator::avg:
      of.valid = count_in(in.next<double>());
      // After an overflow Redis keeps the mean. Only the samples can replace it here.
      if (version >= kOverflowSince && in.next<uint64_t>() != 0) of.sum = kNan;
      break;
    case Aggregator::std_p:
    case Aggregator::std_s:
    case Aggregator::var_p:
    case Aggregator::var_s:
      of.squares = in.next<double>();
      of.valid = in.next<uint64_t>();
      break;
    case Aggregator::twa:
      in.next<uint64_t>();
      in.next<double>();
      for (int rest = 7; rest > 0; --rest) in.next<uint64_t>();
      break;
    case Aggregator::count:
    case Aggregator::count_all:
      of.valid = count_in(number);
      break;
    case Aggregator::count_nan:
      return {.nans = count_in(number)};
    default:
      break;
  }
  return of.valid == 0 ? Summary() : of;
}

bool load_rule(ModuleFields& in, unsigned version, uint64_t newest_time, std::vector<Rule>& rules) {
  Rule rule{in.next<std::string>()};
  rule.buckets = {in.next<uint64_t>(), version >= kAlignmentSince ? in.next<uint64_t>() : 0};
  const auto aggregator = aggregator_numbered(in.next<uint64_t>());
  const uint64_t open = in.next<uint64_t>();
  if (!aggregator || rule.buckets.duration == 0 || rules.size() == kRulesMax ||
      std::max(rule.buckets.duration, rule.buckets.alignment) > kTimeMax) {
    return false;
  }
  rule.aggregator = *aggregator;
  const Summary inherited = load_summary(in, version, *aggregator, open != kNoBucket);
  const bool is_open = open == rule.buckets.at(newest_time).begin;
  if (open == kNoBucket || (is_open && !std::isnan(inherited.sum))) rule.since = newest_time + 1;
  if (is_open && rule.since != 0) rule.inherited = inherited;
  rules.push_back(std::move(rule));
  return true;
}

bool load_chunk(ModuleFields& in, bool is_compressed, std::vector<Sample>& samples) {
  constexpr uint64_t kChunkBytesMax = 16 << 20;
  in.next<uint64_t>();
  const uint64_t count = in.next<uint64_t>();
  in.next<uint64_t>();
  if (is_compressed) {
    const auto value = std::bit_cast<double>(in.next<uint64_t>());
    const Sample first{in.next<uint64_t>(), value};
    for (int state = 5; state > 0; --state) in.next<uint64_t>();
    const auto& bytes = in.next<std::string>();
    return count == 0 || (count <= kChunkBytesMax && decompress(first, count, bytes, samples));
  }
  object::ByteReader bytes(in.next<std::string>());
  if (count > bytes.remaining() / kPlainSampleBytes) return false;
  for (uint64_t i = 0; i < count; ++i)
    samples.push_back({bytes.fixed64(), std::bit_cast<double>(bytes.fixed64())});
  return true;
}

bool load_samples(ModuleFields& in, unsigned version, SeriesImage& image) {
  const uint64_t retention = image.root.retention_ms;
  uint64_t next_time = 0;
  for (uint64_t left = in.next<uint64_t>(); left > 0 && in.ok(); --left) {
    std::vector<Sample> samples;
    if (version < kChunksSince) {
      samples.push_back({in.next<uint64_t>(), in.next<double>()});
    } else if (!load_chunk(in, image.root.is_compressed, samples)) {
      return false;
    }
    for (const Sample sample : samples) {
      if (sample.time < next_time || sample.time > kTimeMax) return false;
      next_time = sample.time + 1;
      if (retention != 0 && sample.time + retention < image.newest_time) continue;
      if (image.tail.size() == Chunk::kSamplesMax)
        image.chunks.push_back(Chunk::of(std::exchange(image.tail, {})));
      image.tail.push_back(sample);
    }
  }
  return true;
}

// Returns the newest timestamp of a value that ends in a list of samples.
uint64_t last_listed_time(const Fields& fields) {
  if (fields.size() < 2 || !std::holds_alternative<double>(fields.back())) return 0;
  const auto* const time = std::get_if<uint64_t>(&fields[fields.size() - 2]);
  return time == nullptr ? 0 : *time;
}

// Reads the fields between the key and the labels.
bool load_settings(ModuleFields& in, const ModuleValue& value, SeriesImage& image) {
  Root& root = image.root;
  root.retention_ms = in.next<uint64_t>();
  root.chunk_bytes = in.next<uint64_t>();
  root.is_compressed =
      value.version >= kEncodingSince && (in.next<uint64_t>() & kUncompressed) == 0;
  if (value.version < kChunksSince) {
    root.chunk_bytes *= kPlainSampleBytes;
    image.newest_time = last_listed_time(value.fields);
  } else {
    image.newest_time = in.next<uint64_t>();
    in.next<double>();
    in.next<uint64_t>();
    const uint64_t policy = value.version >= kPolicySince ? in.next<uint64_t>() : 0;
    if (policy > std::to_underlying(DuplicatePolicy::sum)) return false;
    root.policy = static_cast<DuplicatePolicy>(policy);
    if (in.next<uint64_t>() != 0) root.source = in.next<std::string>();
  }
  if (value.version >= kIgnoreSince) {
    root.ignored_time_ms = in.next<uint64_t>();
    root.ignored_difference = in.next<double>();
  }
  return std::max(root.retention_ms, image.newest_time) <= kTimeMax;
}

std::optional<SeriesImage> decode_series(const ModuleValue& value) {
  ModuleFields in(value);
  SeriesImage image{in.next<std::string>()};
  Root& root = image.root;
  if (!load_settings(in, value, image)) return std::nullopt;
  for (uint64_t left = in.next<uint64_t>(); left > 0 && in.ok(); --left) {
    const auto& name = in.next<std::string>();
    image.labels.emplace_back(name, in.next<std::string>());
  }
  for (uint64_t left = in.next<uint64_t>(); left > 0; --left) {
    if (!load_rule(in, value.version, image.newest_time, root.rules)) return std::nullopt;
  }
  if (!load_samples(in, value.version, image) || !in.finished()) return std::nullopt;
  if (image.tail.empty()) {
    for (Rule& rule : root.rules) rule.since = 0;
  }
  if (!root.rules.empty()) root.source.reset();
  root.unlink(image.name);
  return image;
}

void store_series(coordinator::KeySpace& space, const coordinator::KeyRef& key,
                  const SeriesImage& image) {
  SeriesRef series(space, key);
  series.create({}, image.labels);
  series.root() = image.root;
  series.save_root_as(image.name, SeriesRef::Notice::event);
  for (const Chunk& chunk : image.chunks) series.put_chunk(chunk);
  const std::span<const Sample> tail = image.tail;
  if (tail.size() > 1) series.put_chunk(Chunk::of(tail.first(tail.size() - 1)));
  if (!tail.empty()) series.put(tail.back());
}

// ---- --import and --compare

// The DUMP of Redis has no links, and servers divide the samples into different chunks.
uint64_t digest_of_series(RdbInput& input, RdbEncoding /*encoding*/) {
  std::optional<SeriesImage> image = decode_series(read_module_value(input));
  if (!image) return 0;
  image->root.source.reset();
  image->root.rules.clear();
  if (!image->tail.empty()) image->chunks.push_back(Chunk::of(image->tail));
  uint64_t digest = hash_of(image->root.encode({}), hash_of(encode_labels(image->labels)));
  for (const Chunk& chunk : image->chunks)
    digest = hash_of(chunk.payload, hash_of(chunk.name, digest));
  return digest;
}

}  // namespace

constinit const RdbOps kSeriesRdb =
    ModuleRdb<save_series, decode_series, store_series, kSeriesRule>::ops(ValueType::time_series);

constinit const ImportOps kSeriesImport = DumpOnlyImport::ops(digest_of_series);

}  // namespace quorate::redis::series
