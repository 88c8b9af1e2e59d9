// The bytes of the rows, of format 1:
//
//   head payload = what precedes the blocks of a collection, 0, id, two digests
//   descriptor   = format, db and hash of the key, from, until, bytes, [count, digest, dots]
//   data         = format, count, digest, block …
#include "storage/store/checkpoints/segment_rows.h"

#include <algorithm>
#include <array>
#include <iterator>
#include <utility>

#include "quorate/object/codec.h"
#include "quorate/object/wire.h"
#include "quorate/runtime/process.h"
#include "quorate/storage/value/stored_object.h"

namespace quorate::storage {
namespace {

constexpr uint8_t kSegmentFormat = 1;
constexpr uint16_t kDataSlots = object::kSlots, kDescriptorSlots = 2 * object::kSlots;
constexpr unsigned kSegmentNumberBits = 24, kIdBitsInHash = 64 - kSegmentNumberBits;
constexpr uint32_t kSegmentNumberMax = (1U << kSegmentNumberBits) - 1;
// This many segments at each end of a backlog are always loaded.
constexpr ptrdiff_t kResidentEndSegments = 2;
constexpr size_t kErasedPerTransaction = 512;

RowKey segment_key(uint16_t slot, uint64_t id, uint32_t number) {
  return {slot, static_cast<uint16_t>(id >> kIdBitsInHash), id << kSegmentNumberBits | number};
}
uint64_t segment_id_in(const RowKey& key) {
  return uint64_t{key.db} << kIdBitsInHash | key.hash >> kSegmentNumberBits;
}

std::unexpected<runtime::Error> damaged_segment(const RowKey& row) {
  return std::unexpected(runtime::Error{
      kDamaged, "a segment of a collection in slot " + std::to_string(row.slot) + " is damaged"});
}

using DotRun = object::CausalContext::Run;

void widen(std::vector<DotRun>& spans, const DotRun& run) {
  const auto own = std::ranges::find(spans, run.actor, &DotRun::actor);
  if (own == spans.end()) return spans.push_back(run);
  *own = {run.actor, std::min(own->first, run.first), std::max(own->last, run.last)};
}

struct Descriptor {
  RowKey owner;
  ElementRange range;
  SavedSegment segment;
  object::CausalContext dots;

  // The key of the row has the owner's slot and the segment's number.
  void fields(this auto& self, auto& io) {
    io(wire::tag(kSegmentFormat), self.owner.db, wire::fixed(self.owner.hash), self.range.from,
       self.range.until, self.segment.bytes);
    if (!io.has_more(self.segment.sum.has_value())) return;
    ElementSum sum = self.segment.sum.value_or(ElementSum{});
    io(sum.count, wire::fixed(sum.digest), self.dots);
    io.assign(self.segment.sum, std::optional(sum));
  }
};

std::optional<Descriptor> decode_descriptor(const RowStore::Row& row) {
  auto read = wire::decode<Descriptor>(row.value);
  if (row.damaged || !read) return std::nullopt;
  read->owner.slot = static_cast<uint16_t>(row.key.slot - kDescriptorSlots);
  read->segment.number = static_cast<uint32_t>(row.key.hash & kSegmentNumberMax);
  return read;
}

// Returns the descriptors in the order of their ranges, and fails if they leave a gap.
runtime::Result<std::vector<Descriptor>> read_descriptors(RowStore::ReadTransaction& rows,
                                                          const SegmentDirectory& directory) {
  std::vector<Descriptor> all;
  const RowKey last = segment_descriptor_key(directory, kSegmentNumberMax);
  const auto scanned = rows.scan(segment_descriptor_key(directory, 0), [&](const auto& row) {
    if (row.key > last) return false;
    // An unreadable descriptor leaves a gap, which is detected below.
    if (auto descriptor = decode_descriptor(row)) all.push_back(*std::move(descriptor));
    return true;
  });
  if (!scanned) return std::unexpected(scanned.error());
  std::ranges::sort(all, {}, [](const Descriptor& of) -> const auto& { return of.range.from; });
  std::string_view next;
  for (const Descriptor& of : all) {
    const bool is_last = &of == &all.back();
    if (of.range.from != next || of.range.until.empty() != is_last) break;
    if (is_last) return all;
    next = of.range.until;
  }
  return damaged_segment(directory.row);
}

// Returns the blocks of a data row, or nothing if its header is malformed or has another sum.
std::optional<std::string_view> blocks_in(std::string_view row,
                                          const std::optional<ElementSum>& expected) {
  object::ByteReader in(row);
  const bool known = in.byte() == kSegmentFormat;
  const ElementSum sum{in.varint(), in.fixed64()};
  if (!known || !in.ok() || (expected && sum != *expected)) return std::nullopt;
  return in.raw(in.remaining());
}

void append_block(const ElementBlock::Packed& block, RowBytes& out) {
  std::array<char, ElementBlock::Packed::kHeadBytesMax> head{};
  out.insert(out.end(), head.data(), head.data() + block.write_head(head.data()));
  out.insert(out.end(), block.data.begin(), block.data.end());
}

// Appends the elements of a block that are in the range; false if it is malformed.
bool append_part(const ElementTree& tree, const ElementBlock::Packed& block,
                 const ElementRange& range, RowBytes& out) {
  std::vector<ElementView> inside;
  const bool readable = ElementBlock::unpack(block, [&](const ElementView& element) {
    if (contains(tree, range, element.id)) inside.push_back(element);
  });
  std::string data;
  if (!inside.empty()) append_block(ElementBlock::pack(inside, data), out);
  return readable;
}

runtime::Status load_segment(RowStore::ReadTransaction& rows, const SegmentDirectory& directory,
                             const Descriptor& of, Collection::Builder& builder) {
  const auto row = rows.get(segment_data_key(directory, *of.segment.number));
  if (!row) return std::unexpected(row.error());
  auto blocks = *row ? blocks_in((*row)->value, of.segment.sum) : std::nullopt;
  RowBytes inside;
  if (blocks && !of.segment.sum) {
    object::ByteReader in(*blocks);
    while (in.ok() && in.remaining() > 0) {
      const auto block = ElementBlock::Packed::read(in);
      if (in.ok() && !append_part(builder.tree(), block, of.range, inside)) in.reject();
    }
    blocks = in.ok() ? std::optional(std::string_view(inside.data(), inside.size())) : std::nullopt;
  }
  if (!blocks || !builder.add_blocks(*blocks)) return damaged_segment(directory.row);
  return {};
}

void mark_middle_cold(std::vector<Descriptor>& all, const ElementRange& backlog) {
  std::vector<Descriptor*> of_backlog;
  for (Descriptor& of : all) {
    const bool overlaps = of.range.ends_after(backlog.from) && of.range.from < backlog.until;
    if (overlaps) of_backlog.push_back(&of);
  }
  for (ptrdiff_t i = kResidentEndSegments; i + kResidentEndSegments < std::ssize(of_backlog); ++i) {
    SavedSegment& segment = of_backlog[static_cast<size_t>(i)]->segment;
    segment.cold = segment.sum && segment.sum->count != 0;
  }
}

void note_free_numbers(SegmentDirectory& directory) {
  std::vector<bool> used(directory.next_number);
  for (const auto& [from, segment] : directory.segments) used[*segment.number] = true;
  for (uint32_t number = 0; number < used.size(); ++number) {
    if (!used[number]) directory.free_numbers.push_back(number);
  }
}

// Whether the head of the descriptor's key names its segments, or cannot be read.
runtime::Result<bool> is_in_use(RowStore::ReadTransaction& rows, const RowKey& owner, uint64_t id) {
  const auto row = rows.get(owner);
  if (!row) return std::unexpected(row.error());
  if (!*row) return false;
  bool named = false;
  const bool readable = visit_row((*row)->value, [&](const RowEntry& of) {
    const auto head = segment_head_of(of.state);
    named = named || (head && head->id == id);
  });
  return named || !readable;
}

// Adds the descriptor keys of unused segments from `at` on, up to kErasedPerTransaction. `at` is
// reset once all slots have been searched.
runtime::Status find_unused(RowStore::ReadTransaction& rows, std::span<const uint16_t> slots,
                            std::optional<RowKey>& at, std::vector<RowKey>& unused) {
  while (at && unused.size() < kErasedPerTransaction) {
    std::optional<RowKey> first, owner;
    auto scanned = rows.scan(*std::exchange(at, std::nullopt), [&](const RowStore::Row& row) {
      const auto descriptor = decode_descriptor(row);
      if (descriptor) std::tie(first, owner) = std::pair(row.key, descriptor->owner);
      return !descriptor;
    });
    if (!scanned || !first || !owner) return scanned;
    const auto slot = std::ranges::lower_bound(slots, owner->slot);
    if (slot == slots.end()) return {};
    at = RowKey{static_cast<uint16_t>(kDescriptorSlots + *slot), 0, 0};
    if (*slot != owner->slot) continue;
    const uint64_t id = segment_id_in(*first);
    const auto in_use = is_in_use(rows, *owner, id);
    if (!in_use) return std::unexpected(in_use.error());
    const RowKey last = segment_key(first->slot, id, kSegmentNumberMax);
    at = last;  // no segment has this number
    if (*in_use) continue;
    scanned = rows.scan(*first, [&](const RowStore::Row& row) {
      if (row.key < last && unused.size() == kErasedPerTransaction) at = row.key;
      if (row.key >= *at) return false;
      unused.push_back(row.key);
      return true;
    });
    if (!scanned) return scanned;
  }
  return {};
}

runtime::Status erase_segments(RowStore& store, std::span<const RowKey> descriptors) {
  auto writing = store.begin_write();
  if (!writing) return std::unexpected(writing.error());
  for (const RowKey& key : descriptors) {
    const RowKey data{static_cast<uint16_t>(key.slot - kDescriptorSlots + kDataSlots), key.db,
                      key.hash};
    if (auto erased = (*writing)->erase(data); !erased) return erased;
    if (auto erased = (*writing)->erase(key); !erased) return erased;
  }
  return (*writing)->commit();
}

}  // namespace

RowKey segment_data_key(const SegmentDirectory& directory, uint32_t number) {
  return segment_key(static_cast<uint16_t>(kDataSlots + directory.row.slot), directory.id, number);
}

RowKey segment_descriptor_key(const SegmentDirectory& directory, uint32_t number) {
  return segment_key(static_cast<uint16_t>(kDescriptorSlots + directory.row.slot), directory.id,
                     number);
}

// ---- heads

std::string encode_segment_head(const Collection& elements) {
  std::string head = elements.encoded_head();
  object::ByteWriter out(head);
  out.varint(0);  // no block has this count
  out.fixed64(elements.segments()->id);
  out.fixed64(elements.digest());
  out.fixed64(elements.tree().sum().digest);
  return head;
}

std::optional<SegmentHead> segment_head_of(const EntryState& state) {
  if (state.form != Form::collection || state.compressed) return std::nullopt;
  object::ByteReader in(Collection::blocks_in(state.payload));
  if (in.varint() != 0) return std::nullopt;
  const SegmentHead head{in.fixed64(), in.fixed64(), in.fixed64()};
  return in.finished() ? std::optional(head) : std::nullopt;
}

bool is_head_row(std::string_view row) {
  const auto entry = strip_row_header(row) ? decode_row_entry(row) : std::nullopt;
  return entry && segment_head_of(entry->state);
}

// ---- segments

std::string encode_segment_descriptor(const SegmentDirectory& directory,
                                      SegmentDirectory::Segments::const_iterator segment,
                                      const object::CausalContext& dots) {
  return wire::encode(
      Descriptor{directory.row, directory.range_of(segment), segment->second, dots});
}

void widen_spans(object::CausalContext& spans, const object::CausalContext& other) {
  std::vector<DotRun> runs(spans.runs().begin(), spans.runs().end());
  for (const DotRun& run : other.runs()) widen(runs, run);
  spans = object::CausalContext::of(std::move(runs));
}

object::CausalContext span_of_dots(const ElementTree& tree, const ElementRange& range) {
  std::vector<DotRun> spans;
  const auto add = [&spans](object::Dot dot) { widen(spans, {dot.actor, dot.n, dot.n}); };
  visit_range(tree, range, [&](const ElementView& element) {
    if (element.state.form == Form::raw) return add(element.state.dot);
    for (const object::Element& alone : object_of(element.state).elements) {
      for (const object::Version& version : alone.versions) add(version.dot);
    }
  });
  return object::CausalContext::of(std::move(spans));
}

ElementSum append_segment_data(const ElementTree& tree, std::span<const ElementRange> ranges,
                               RowBytes& out) {
  ElementSum sum;
  for (const ElementRange& range : ranges) sum = sum + sums_of(tree, range).inside();
  std::string head;
  object::ByteWriter writer(head);
  writer.byte(kSegmentFormat);
  writer.varint(sum.count);
  writer.fixed64(sum.digest);
  out.insert(out.end(), head.begin(), head.end());
  for (const ElementRange& range : ranges) {
    visit_blocks_of(tree, sums_of(tree, range), [&](const ElementBlock& block, bool whole) {
      if (whole) return append_block(block.packed(), out);
      append_part(tree, block.packed(), range, out);
    });
  }
  return sum;
}

std::vector<OwnedBlock> decode_segment_data(std::string_view row, const ElementSum& sum) {
  std::vector<OwnedBlock> blocks;
  object::ByteReader in(blocks_in(row, sum).value_or(std::string_view()));
  size_t count = 0;
  while (in.remaining() > 0) {
    const auto packed = ElementBlock::Packed::read(in);
    if (!in.ok() || packed.count == 0 || (packed.count > 1 && packed.data.size() > INT16_MAX)) {
      return {};
    }
    const bool nearly_full =
        packed.count > 1 && packed.data.size() > ElementBlock::kBytesMax * 3 / 4;
    ElementBlock* block = nearly_full ? ElementBlock::make_full_size() : nullptr;
    const bool readable = ElementBlock::unpack(packed, [&block](const ElementView& element) {
      block = ElementBlock::append(block, element, 0);
    });
    if (block != nullptr) blocks.emplace_back(block);
    if (!readable) return {};
    count += packed.count;
  }
  return count == sum.count ? std::move(blocks) : std::vector<OwnedBlock>();
}

runtime::Result<std::unique_ptr<Collection>> load_segments(RowStore::ReadTransaction& rows,
                                                           const RowKey& row, const RowEntry& head,
                                                           const CollectionContext& context,
                                                           uint64_t resident_bytes_max) {
  auto directory = std::make_unique<SegmentDirectory>();
  directory->id = segment_head_of(head.state).value_or(SegmentHead{}).id;
  directory->row = row;
  directory->name = head.key;
  auto all = read_descriptors(rows, *directory);
  if (!all) return std::unexpected(all.error());
  uint64_t bytes = 0;
  for (const Descriptor& of : *all) bytes += of.segment.bytes;
  const auto backlog = Collection::backlog_of(Collection::type_in(head.state.payload));
  if (backlog && bytes > resident_bytes_max) mark_middle_cold(*all, *backlog);

  Collection::Builder builder(head.state.payload, context);
  runtime::PeriodicYield gives_way;
  for (const Descriptor& of : *all) {
    if (of.segment.cold) {
      builder.add_cold({of.range.from, of.range.until, *of.segment.sum, directory.get()});
      directory->cold_bytes += of.segment.bytes;
      widen_spans(directory->cold_dots, of.dots);
    } else if (auto loaded = load_segment(rows, *directory, of, builder); !loaded) {
      return std::unexpected(loaded.error());
    }
    directory->next_number = std::max(directory->next_number, *of.segment.number + 1);
    directory->segments.emplace_hint(directory->segments.end(), of.range.from, of.segment);
    gives_way.piece_done();
  }
  // Which of several types is shown depends on all elements.
  if (builder.has_several_types() && directory->cold_bytes != 0) {
    return load_segments(rows, row, head, context, UINT64_MAX);
  }
  note_free_numbers(*directory);
  auto collection = builder.finish();
  collection->set_segments(std::move(directory));
  return collection;
}

runtime::Status erase_unused_segments(RowStore& store, std::span<const uint16_t> slots) {
  if (slots.empty()) return {};
  std::optional<RowKey> at = RowKey{static_cast<uint16_t>(kDescriptorSlots + slots.front()), 0, 0};
  while (at) {
    std::vector<RowKey> unused;
    auto reading = store.begin_read();
    if (!reading) return std::unexpected(reading.error());
    if (auto found = find_unused(**reading, slots, at, unused); !found) return found;
    reading->reset();  // or LMDB could not reuse the pages
    if (unused.empty()) break;
    if (auto erased = erase_segments(store, unused); !erased) return erased;
  }
  return {};
}

}  // namespace quorate::storage
