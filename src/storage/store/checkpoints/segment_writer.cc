#include "storage/store/checkpoints/segment_writer.h"

#include <algorithm>
#include <iterator>
#include <memory>
#include <utility>

#include "quorate/runtime/mutants.h"

#include "storage/store/checkpoints/segment_rows.h"

namespace quorate::storage {
namespace {

constexpr size_t kComparedAtOnceMax = 256;
constexpr size_t kStepsPerTurn = 64;
constexpr size_t kAbsorbedMax = 64;  // by one segment

// Nothing can be gained by absorbing a cold segment, which would have to be read.
bool can_absorb(const SegmentDirectory& directory,
                SegmentDirectory::Segments::const_iterator segment) {
  return segment != directory.segments.end() && !segment->second.cold;
}

}  // namespace

SegmentWriter::SegmentWriter(const object::Key& key, Collection& elements, uint64_t new_id,
                             size_t segment_bytes)
    : segment_bytes_(segment_bytes) {
  if (elements.segments() == nullptr) {
    auto directory = std::make_unique<SegmentDirectory>();
    directory->id = new_id >> (64 - kSegmentIdBits);
    directory->row = {key.slot, key.db, key.hash};
    directory->name = key.name;
    directory->segments.try_emplace("");
    elements.set_segments(std::move(directory));
  }
  id_ = elements.segments()->id;
  elements.mark_saved();
  growth_ = Collection::backlog_of(elements.type());
  if (growth_) growth_->from = span_of_ids(elements.tree(), *growth_).until;
}

bool SegmentWriter::is_of(const Collection* elements) const {
  return elements != nullptr && elements->segments() != nullptr && elements->segments()->id == id_;
}

bool SegmentWriter::write_some(Collection& elements, size_t bytes_max, uint64_t commit,
                               CheckpointBatch& batch) {
  auto& segments = elements.segments()->segments;
  const size_t bytes_end = batch.bytes.size() + bytes_max;
  const size_t steps_max = kStepsPerTurn + bytes_max / segment_bytes_;
  auto at = segments.find(next_);
  for (size_t steps = 0; at != segments.end(); ++steps) {
    if (steps == steps_max || batch.bytes.size() >= bytes_end) {
      next_ = at->first;
      return false;
    }
    const size_t stride = stride_;
    const auto dirty = skip_clean(elements, at);
    at = dirty == at && stride == 1 ? write(elements, at, commit, batch) : dirty;
  }
  return true;
}

// Compares the next `stride_` segments with the tree, and returns their end if they are unchanged.
// An empty segment counts as changed, so that it absorbs the next.
SegmentWriter::Iterator SegmentWriter::skip_clean(const Collection& elements, Iterator from) {
  SegmentDirectory& directory = *elements.segments();
  ElementSum saved;
  bool all_cold = true;
  auto end = from;
  for (size_t left = stride_; left > 0 && end != directory.segments.end(); --left, ++end) {
    const std::optional<ElementSum>& sum = end->second.sum;
    if (!sum || (sum->count == 0 && can_absorb(directory, std::next(end)))) break;
    saved = saved + *sum;
    all_cold = all_cold && end->second.cold;
  }
  const auto is_unchanged = [&] {
    const ElementSum now =
        sums_of(elements.tree(), {from->first, directory.start_of(end)}).inside();
    if (runtime::mutant(runtime::Mutant::segments_compared_by_count))
      return now.count == saved.count;
    return now == saved;
  };
  const bool clean = end != from && (all_cold || is_unchanged());
  stride_ = clean ? std::min(2 * stride_, kComparedAtOnceMax) : std::max<size_t>(stride_ / 4, 1);
  return clean ? end : from;
}

std::vector<ElementRange> SegmentWriter::without_growth(const ElementRange& range) const {
  if (!growth_ || !range.ends_after(growth_->from) || range.from >= growth_->until) return {range};
  std::vector<ElementRange> parts;
  if (range.from < growth_->from) parts.push_back({range.from, growth_->from});
  if (range.ends_after(growth_->until)) parts.push_back({growth_->until, range.until});
  return parts;
}

Extent SegmentWriter::measure_saved(const ElementTree& tree, const ElementRange& range,
                                    size_t bytes_max) const {
  Extent all;
  for (const ElementRange& part : without_growth(range)) {
    Extent extent = measure(tree, part, bytes_max - std::min(bytes_max, all.bytes));
    all = {all.bytes + extent.bytes, std::move(extent.cut)};
    if (all.cut) break;
  }
  return all;
}

// A small segment absorbs the following ones, and one of twice the size is split.
std::string SegmentWriter::end_of_segment(const Collection& elements, Iterator at) const {
  const SegmentDirectory& directory = *elements.segments();
  auto end = std::next(at);
  for (size_t absorbed = 0;; ++absorbed, ++end) {
    const ElementRange range{at->first, directory.start_of(end)};
    const Extent extent = measure_saved(elements.tree(), range, 2 * segment_bytes_);
    if (extent.cut) {
      return measure_saved(elements.tree(), range, segment_bytes_).cut.value_or(*extent.cut);
    }
    const bool small = extent.bytes <= segment_bytes_ / 4;
    if (!small || absorbed == kAbsorbedMax || !can_absorb(directory, end)) return range.until;
  }
}

// Takes the segments from `at` up to the bound out of the directory, and erases their rows. One
// that reaches beyond it keeps its row, because the rest may not be saved before a crash.
void SegmentWriter::release_up_to(SegmentDirectory& directory, Iterator at, const std::string& end,
                                  CheckpointBatch& batch) {
  const ElementRange released{at->first, end};
  while (at != directory.segments.end() && released.ends_after(at->first)) {
    const bool reaches_beyond = !end.empty() && directory.range_of(at).ends_after(end);
    SavedSegment segment = at->second;
    at = directory.segments.erase(at);
    if (reaches_beyond) {
      segment.sum.reset();
      const auto rest = directory.segments.emplace_hint(at, end, segment);
      if (!segment.number) return;
      if (runtime::mutant(runtime::Mutant::split_segment_emptied)) {
        const size_t begin = batch.bytes.size();
        append_segment_data(directory.collection->tree(), {}, batch.bytes);
        batch.end_row(segment_data_key(directory, *segment.number), begin);
      }
      return batch.add_row(segment_descriptor_key(directory, *segment.number),
                           encode_segment_descriptor(directory, rest, {}));
    }
    if (!segment.number) continue;
    batch.add_row(segment_data_key(directory, *segment.number), {});
    batch.add_row(segment_descriptor_key(directory, *segment.number), {});
    directory.free_numbers.push_back(*segment.number);
  }
}

// Writes the segment that begins at `at`, and returns the next one.
SegmentWriter::Iterator SegmentWriter::write(Collection& elements, Iterator at, uint64_t commit,
                                             CheckpointBatch& batch) const {
  SegmentDirectory& directory = *elements.segments();
  const ElementRange range{at->first, end_of_segment(elements, at)};
  release_up_to(directory, at, range.until, batch);
  if (directory.free_numbers.empty()) directory.free_numbers.push_back(directory.next_number++);
  const uint32_t number = directory.free_numbers.back();
  directory.free_numbers.pop_back();

  const std::vector<ElementRange> parts = without_growth(range);
  const size_t begin = batch.bytes.size();
  const ElementSum sum = append_segment_data(elements.tree(), parts, batch.bytes);
  batch.end_row(segment_data_key(directory, number), begin);
  const SavedSegment segment{number, sum, batch.bytes.size() - begin, commit};
  object::CausalContext dots;
  for (const ElementRange& part : parts) {
    if (is_ordered(part.from)) widen_spans(dots, span_of_dots(elements.tree(), part));
  }
  at = directory.segments.emplace(range.from, segment).first;
  batch.add_row(segment_descriptor_key(directory, number),
                encode_segment_descriptor(directory, at, dots));
  return std::next(at);
}

}  // namespace quorate::storage
