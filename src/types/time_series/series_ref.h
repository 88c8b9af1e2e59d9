// SeriesRef is the typed reference through which commands read and change a time series.
//
//   name                                               payload
//   (the root)                                         settings and links (series_root.h)
//   0 'd'                                              the number of deletions, the last range
//   0 'l'                                              the labels
//   1 class u8, first u64, last u64, count u16 [mark]  a chunk: first value, compressed samples
//   2 timestamp u64                                    a *loose* sample: its value
//
// A write adds one loose sample, which hides a sample of a chunk with the same timestamp. When
// there are many, all but the newest move into chunks. The chunks are the backlog that pages to
// disk.
//
// Regions close chunks independently, so chunks may overlap, and `mark` keeps their names apart.
// A chunk spans less than 2^(63 - class) ms. So one seek for each class in use finds all chunks
// that overlap a range. Thread: the shard's.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "types/composite_ref.h"
#include "types/time_series/series_root.h"

namespace quorate::redis::series {

// A chunk or, with a count of 1 and no compressed samples, a loose sample.
struct Chunk {
  static constexpr size_t kSamplesMax = 1024;

  std::string name, payload;
  TimeRange span = {};
  uint64_t count = 0;

  // REQUIRES: there are 1 to kSamplesMax samples, in order.
  static Chunk of(std::span<const Sample> samples);
  // Returns what the name of a part says, or nothing if the part has no samples.
  static std::optional<Chunk> named(std::string_view name);
  bool is_loose() const { return name[0] == '\2'; }
  // Whether it was closed by a write that may have conflicted.
  bool has_mark() const;
  std::vector<Sample> samples() const;
};

class SeriesRef {
 public:
  static constexpr storage::ElementType kType = storage::ElementType::time_series;
  static constexpr std::string_view kDeletionId{"E\0d", 3}, kLabelsId{"E\0l", 3};

  // REQUIRES: the key does not exist, or is a time series.
  SeriesRef(coordinator::KeySpace& space, const coordinator::KeyRef& key);

  bool exists() const { return parts_.exists(); }
  const object::Key& key() const { return parts_.key().key; }
  void create(const Root& root, const Labels& labels);

  // ---- REQUIRES: the series exists

  // save_root() stores the changes.
  Root& root() { return root_; }
  // A `quiet` change causes no keyspace event.
  enum class Notice : uint8_t { event, quiet };
  void save_root(Notice notice = Notice::event) { save_root_as(key().name, notice); }
  // Stores the root for the name that the key is about to get.
  void save_root_as(std::string_view name, Notice notice);
  Labels labels();
  void set_labels(const Labels& labels);

  std::optional<Sample> newest();
  // The same for a command that writes, which is faster unless its write may conflict.
  std::optional<Sample> newest_for_write();
  // The oldest timestamp within the retention, if the newest is `newest_time`.
  uint64_t retained_from(uint64_t newest_time) const;
  // All timestamps within the retention. The functions below also see older samples.
  TimeRange retained();

  // Calls visit(sample) until it returns false.
  template <class Visit>
  void visit(TimeRange range, Direction direction, Visit&& visit) {
    constexpr size_t kChunksAtOnce = 64;
    for (size_t chunks = 1; range.from <= range.to; chunks = std::min(2 * chunks, kChunksAtOnce)) {
      const Window window = read(range, direction, chunks);
      const size_t size = window.samples.size();
      for (size_t i = 0; i < size; ++i) {
        if (!visit(window.samples[direction == Direction::forward ? i : size - 1 - i])) return;
      }
      range = window.rest;
    }
  }
  // Returns the first sample that visit() would meet. Calls for nearby ranges share their work.
  std::optional<Sample> first_in(TimeRange range, Direction direction);
  std::vector<Sample> loose_in(TimeRange range);
  // A chunk or a loose sample.
  struct Extent {
    TimeRange span;
    uint32_t count = 0, bytes = 0;
    bool is_loose = false;
  };
  // They are sorted by their first timestamp.
  std::vector<Extent> extents();
  uint64_t count(const std::vector<Extent>& all, TimeRange range);
  size_t memory_bytes() const { return parts_.elements().full_bytes(); }

  // Adds or replaces a sample.
  void put(Sample sample, Notice notice = Notice::event);
  void erase(TimeRange range);
  struct Deletion {
    uint64_t number = 0;
    TimeRange range = {};
  };
  Deletion last_deletion();
  // Adds a chunk. The caller then put()s the newest sample.
  void put_chunk(const Chunk& chunk);

 private:
  struct Window {
    TimeRange range{1, 0}, rest{1, 0};  // The rest of the requested range has not been read.
    std::vector<Sample> samples = {};
  };
  using VisitPart = std::function<bool(std::string_view name, const storage::ElementView&)>;

  void write(std::string_view name, std::string_view payload, Notice notice);
  void scan(std::string_view from, std::string_view until, Direction direction,
            const VisitPart& visit);
  std::vector<Chunk> chunks_in(TimeRange& range, Direction direction, size_t enough);
  double value_of(const storage::ElementView& loose);
  Window read(TimeRange range, Direction direction, size_t chunks);
  Window read_around(uint64_t time);
  void close_chunks();
  size_t move_into_chunk(std::span<const Sample> loose);
  void erase_chunks(TimeRange range, bool cuts);

  CompositeRef parts_;
  Root root_;
  Window cached_;  // for first_in()
};

}  // namespace quorate::redis::series
