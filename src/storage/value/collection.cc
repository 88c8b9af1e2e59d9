// The bytes of a collection. Format 1:
//
//   collection = format, type, seen, block …
//   block      = count, actor, n, hlc, data (element_block.cc)
#include "quorate/storage/value/collection.h"

#include <algorithm>
#include <array>
#include <utility>
#include <vector>

#include "quorate/object/codec.h"
#include "quorate/object/score.h"
#include "quorate/runtime/assert.h"
#include "quorate/storage/value/stored_object.h"

#include "storage/value/segment_directory.h"

namespace quorate::storage {
namespace {

constexpr uint8_t kFormat = 1;
constexpr uint64_t kRenumberedMax = 1u << 28;
constexpr size_t kBlockHeadBytesMax = ElementBlock::Packed::kHeadBytesMax;
// Writes to a shorter backlog are not counted, so that it needs no Rare.
constexpr size_t kCountedBacklogBytes = 256u << 10;

std::string head_of(ElementType type, const object::CausalContext& seen) {
  std::string head;
  object::ByteWriter out(head);
  out.byte(kFormat);
  out.byte(static_cast<uint8_t>(type));
  seen.write_to(out);
  return head;
}

// Every read of a packed collection calls this, and nearly all have an empty causal context.
std::string_view packed_blocks_in(std::string_view encoded) {
  if (encoded[PackedCollection::kHeadBytes - 1] != 0) [[unlikely]]
    return Collection::blocks_in(encoded);
  return encoded.substr(PackedCollection::kHeadBytes);
}

// The timestamp with which an element competes for the key's type. Of a composite value only the
// root does, because other parts may be left over from a value that was removed.
object::Hlc precedence_of(const ElementView& element) {
  return element.id.size() > 1 && is_composite(Collection::type_of(element.id)) ? 0
                                                                                : element.state.hlc;
}

// Builds an object from the elements of an ElementTree or a PackedCollection.
template <class Elements>
object::Object object_with(const Elements& elements) {
  object::Object object;
  elements.visit_all([&object](const ElementView& element) {
    object::Object alone = object_of(element.state);
    object.elements.push_back(
        {std::string(element.id), std::move(alone.elements.front().versions)});
  });
  std::ranges::sort(object.elements, {}, &object::Element::id);
  return object;
}

}  // namespace

Collection::Rare::Rare() = default;
Collection::Rare::~Rare() = default;
const Collection::Rare Collection::kNothingRare{};

bool Collection::Rare::is_empty() const {
  return seen.runs() == 0 && segments == nullptr && unsaved_bytes == 0 &&
         next_expiry_ms == UINT64_MAX && next_expiry_scan_ms == 0 && others == 0 && !newest;
}

void Collection::set_seen(const object::CausalContext& seen) {
  if (seen.empty() && rare_ == nullptr) return;
  make_rare().seen = ScatteredDots(seen);
  if (rare_->is_empty()) rare_.reset();
}

Collection::Collection(const CollectionContext& context, const object::Object& object)
    : Collection(context) {
  set_seen(object.seen);
  std::string scratch;
  for (const object::Element& element : object.elements) {
    object::Object alone;
    alone.elements.push_back({"", element.versions});
    set(element.id, element_state_of(alone, context.actors, {}, 0, scratch));
  }
}

object::Object Collection::object() const {
  object::Object object = object_with(tree_);
  object.seen = seen();
  return object;
}

std::optional<EntryState> Collection::find(std::string_view id) const {
  const ElementPlace place = tree_.place_of(id);
  if (!place.found) return std::nullopt;
  return place.element().state;
}

void Collection::set(const ElementPlace& place, std::string_view id, const EntryState& state) {
  const std::optional<Newest>& newest = rare().newest;
  const bool was_newest = place.found && newest && place.element().state.dot == newest->dot;
  if (place.found) count(place.element(), -1);
  if (is_bare_tombstone(state.form, state.payload)) {
    if (place.found) tree_.erase(place);
  } else {
    const ElementView element{id, state};
    tree_.put(place, element);
    count(element, 1);
    if (tree_.memory_bytes() > kCountedBacklogBytes && is_ordered(id)) {
      constexpr size_t kOverheadBytes = 16;
      make_rare().unsaved_bytes += id.size() + state.payload.size() + kOverheadBytes;
    }
  }
  choose_type({id, state}, was_newest);
  update_rank_index();
}

void Collection::erase_run(size_t first, size_t count) {
  QUORATE_ASSERT(shadows() == 0 && count < size_);
  while (count > 0) {
    const ElementPlace place = tree_.place_at(first);
    const size_t in_leaf = std::min(count, place.leaf->size() - place.index);
    for (size_t i = 0; i < in_leaf; ++i) this->count(place.leaf->at(place.index + i), -1);
    tree_.erase(place, in_leaf);
    count -= in_leaf;
  }
}

// Whether the element is live and newer than the newest element so far.
bool Collection::is_newest(const ElementView& element) const {
  const EntryState& state = element.state;
  if (type_of(element.id) == ElementType::expiry || state.form == Form::tombstone) return false;
  const Newest& newest = *rare().newest;
  if (precedence_of(element) != newest.hlc) return precedence_of(element) > newest.hlc;
  return actors().compare(state.dot, newest.dot) > 0;
}

void Collection::count(const ElementView& element, int change) {
  const uint64_t digest = digest_of(element.state, actors());
  digest_ += change > 0 ? digest : 0 - digest;
  const ElementType type = type_of(element.id);
  if (type == ElementType::expiry || element.state.form == Form::tombstone) return;
  count_as(type, change);
  if (ranks_ != nullptr && type == ElementType::sorted_set) rank(element, change);
  if (change > 0 && element.state.expiry_ms != 0) {
    uint64_t& next_ms = make_rare().next_expiry_ms;
    next_ms = std::min(next_ms, element.state.expiry_ms);
  }
}

void Collection::count_as(ElementType type, ptrdiff_t change) {
  if (size_ == 0 && shadows() == 0) type_ = type;
  if (type == type_) {
    size_ += static_cast<uint32_t>(change);
  } else {
    make_rare().others += static_cast<size_t>(change);
  }
}

Collection::RankId Collection::rank_id(uint64_t order, std::string_view member) {
  RankId id(kRankHeadBytes + member.size(), boost::container::default_init);
  id[0] = 'Z';
  object::put_big_endian(id.data() + 1, order);
  std::ranges::copy(member, id.begin() + kRankHeadBytes);
  return id;
}

void Collection::rank(const ElementView& element, int change) {
  const double score = score_of(element.state, actors());
  const RankId bytes = rank_id(object::score_order(score), element.id.substr(1));
  const std::string_view id(bytes.data(), bytes.size());
  const ElementPlace place = ranks_->place_of(id);
  if (change > 0) {
    ranks_->put(place, {id, {}});
  } else {
    ranks_->erase(place);
  }
}

void Collection::update_rank_index() {
  const size_t unranked_max = ranks_ == nullptr ? kUnrankedMax : kUnrankedMax / 2;
  // Removed elements that remain for their counter totals also slow a scan, so they count here.
  const bool wanted = type_ == ElementType::sorted_set && tree_.size() > unranked_max;
  if (wanted != (ranks_ != nullptr)) ranks_ = wanted ? make_ranks() : nullptr;
}

// Sorts the elements first, because inserting them in order is several times faster.
std::unique_ptr<ElementTree> Collection::make_ranks() const {
  std::vector<std::pair<uint64_t, std::string_view>> order;
  order.reserve(size_);
  visit([&](const ElementView& element) {
    const double score = score_of(element.state, actors());
    order.emplace_back(object::score_order(score), element.id.substr(1));
    return true;
  });
  std::ranges::sort(order);
  auto ranks = std::make_unique<ElementTree>(tree_.context());
  for (const auto& [score, member] : order) {
    const RankId bytes = rank_id(score, member);
    const std::string_view id(bytes.data(), bytes.size());
    ranks->put(ranks->place_of(id), {id, {}});
  }
  return ranks;
}

// Updates the key's type after an element was set. If there are elements of several types, or none
// of the current type, the newest element determines it.
void Collection::choose_type(const ElementView& set, bool was_newest) {
  if (shadows() == 0 && size_ != 0) {
    if (rare_ != nullptr) rare_->newest.reset();
    return;
  }
  const std::optional<Newest>& newest = rare().newest;
  const bool newer = newest && is_newest(set);
  if (newer && type_of(set.id) == type_) {
    rare_->newest = {type_, precedence_of(set), set.state.dot};
  } else if (!newest || newer || was_newest) {
    rescan_type();
  }
}

// Scans all elements for the newest. If a cold segment cannot be read, the type stays as it is
// until the next change.
void Collection::rescan_type() {
  if (rare_ == nullptr) return;
  rare_->newest.reset();
  if (shadows() == 0) return;
  std::array<uint32_t, 256> sizes{};  // by type
  try {
    tree_.visit_all([&](const ElementView& element) {
      const ElementType type = type_of(element.id);
      if (type == ElementType::expiry || element.state.form == Form::tombstone) return;
      ++sizes[static_cast<uint8_t>(type)];
      if (!rare_->newest || is_newest(element)) {
        rare_->newest = {type, precedence_of(element), element.state.dot};
      }
    });
  } catch (const UnreadableSegment&) {
    return rare_->newest.reset();
  }
  const size_t all = size_ + shadows();
  type_ = rare_->newest->type;
  size_ = sizes[static_cast<uint8_t>(type_)];
  rare_->others = all - size_;
}

bool Collection::lacks_root() const {
  const char root = std::to_underlying(type_);
  return is_composite(type_) && size_ != 0 && !tree_.place_of({&root, 1}).found;
}

uint64_t Collection::expiry_ms() const {
  if (lacks_root()) [[unlikely]] {
    const char root = std::to_underlying(type_);
    const ElementView first = tree_.at(tree_.rank_of(tree_.place_of({&root, 1})));
    return std::max<uint64_t>(object::hlc_ms(first.state.hlc), 1);
  }
  auto state = find(type_ == ElementType::string ? std::string_view() : kExpiryId);
  if (!state && type_ != ElementType::string) state = find(kRepeatedExpiryId);
  return state ? state->expiry_ms : 0;
}

std::optional<object::Dot> Collection::renumber(object::Dot first) {
  if (has_own_context() || shadows() != 0 || has_cold_segments()) return std::nullopt;
  uint64_t lowest = UINT64_MAX, highest = 0;
  bool simple = true;
  tree_.visit_all([&](const ElementView& element) {
    const EntryState& state = element.state;
    const bool one_value = state.form == Form::raw || state.form == Form::counter;
    simple = simple && one_value && state.dot.actor == first.actor;
    lowest = std::min(lowest, state.dot.n);
    highest = std::max(highest, state.dot.n);
  });
  // The unused dot numbers between the lowest and the highest are wasted. A slot has 2^63 of them.
  if (!simple || highest - lowest > kRenumberedMax) return std::nullopt;
  const uint64_t shift = first.n - lowest;  // modulo 2^64
  tree_.shift_dots(shift);
  digest_ = tree_.sum().digest;
  return object::Dot{first.actor, highest + shift};
}

bool Collection::is_simple() const {
  bool simple = shadows() == 0;
  tree_.visit_blocks([&](const ElementBlock& block) {
    for (size_t i = 0; simple && i < block.size(); ++i) {
      const Form form = block.at(i).state.form;
      simple = form == Form::raw || form == Form::counter;
    }
  });
  return simple;
}

size_t Collection::memory_bytes() const {
  const size_t ranks =
      ranks_ == nullptr ? 0 : allocation_bytes(sizeof(ElementTree)) + ranks_->memory_bytes();
  const size_t rare = rare_ == nullptr ? 0 : allocation_bytes(sizeof(Rare));
  const size_t directory = segments() == nullptr ? 0 : segments()->memory_bytes();
  return allocation_bytes(sizeof(Collection)) + tree_.memory_bytes() + ranks + rare + directory;
}

size_t Collection::full_bytes() const {
  return tree_.memory_bytes() + (segments() == nullptr ? 0 : segments()->cold_bytes);
}

void Collection::set_segments(std::unique_ptr<SegmentDirectory> segments) {
  if (segments != nullptr) segments->collection = this;
  if (segments != nullptr || rare_ != nullptr) make_rare().segments = std::move(segments);
}

// Where a type also has metadata, the byte 1 follows the tag in the ids of its backlog.
std::optional<object::ElementRange> Collection::backlog_of(ElementType type) {
  if (type == ElementType::list) return object::ElementRange{"L", "M"};
  if (type == ElementType::stream) return object::ElementRange{"S\1", "S\2"};
  if (type == ElementType::array) return object::ElementRange{"A\1", "A\2"};
  if (type == ElementType::time_series) return object::ElementRange{"E\1", "E\2"};
  return std::nullopt;
}

bool Collection::may_be_packed() const {
  return memory_bytes() <= 2 * PackedCollection::bytes_max(type_, tree_.size()) &&
         segments() == nullptr;
}

size_t Collection::encoded_bytes() const {
  size_t bytes = encoded_head().size();
  char head[kBlockHeadBytesMax];
  tree_.visit_blocks([&](const ElementBlock& block) {
    const ElementBlock::Packed packed = block.packed();
    bytes += packed.write_head(head) + packed.data.size();
  });
  return bytes;
}

char* Collection::encode(char* out) const {
  object::PlaceWriter writer(out);
  writer.raw(encoded_head());
  out = writer.end();
  tree_.visit_blocks([&](const ElementBlock& block) {
    const ElementBlock::Packed packed = block.packed();
    object::PlaceWriter data(out + packed.write_head(out));
    data.raw(packed.data);
    out = data.end();
  });
  return out;
}

std::string Collection::encoded_head() const { return head_of(type_, seen()); }

std::string Collection::encode_renewed(const std::function<void(EntryState&)>& renew) const {
  std::string bytes = head_of(type_, {});
  tree_.visit_blocks([&](const ElementBlock& block) {
    ElementBlock* copy = nullptr;
    for (size_t i = 0; i < block.size(); ++i) {
      ElementView element = block.at(i);
      renew(element.state);
      copy = ElementBlock::append(copy, element, 0);
    }
    const ElementBlock::Packed packed = copy->packed();
    char head[kBlockHeadBytesMax];
    bytes.append(head, packed.write_head(head)).append(packed.data);
    ElementBlock::destroy(copy);
  });
  return bytes;
}

std::string Collection::encoded_type(ElementType type) { return head_of(type, {}); }

std::unique_ptr<Collection> Collection::decode(std::string_view bytes,
                                               const CollectionContext& context) {
  const std::string_view blocks = blocks_in(bytes);
  if (blocks.data() == nullptr) return nullptr;
  Builder builder(bytes, context);
  return builder.add_blocks(blocks) ? builder.finish() : nullptr;
}

Collection::Builder::Builder(std::string_view encoded, const CollectionContext& context)
    : collection_(std::make_unique<Collection>(context)) {
  collection_->type_ = type_in(encoded);
  collection_->set_seen(seen_in(encoded));
}

bool Collection::Builder::add_blocks(std::string_view blocks) {
  object::ByteReader in(blocks);
  const auto count = [this](const ElementView& element) {
    collection_->count(element, 1);
    ++counted_;
  };
  while (in.remaining() > 0) {
    const ElementBlock::Packed packed = ElementBlock::Packed::read(in);
    if (!in.ok() || !collection_->tree_.add_leaf(packed, highest_, count)) return false;
  }
  return true;
}

// A backlog has no counters, so its digest_of() equals its versions_digest().
void Collection::Builder::add_cold(const ColdLeaf& leaf) {
  collection_->tree_.add_cold_leaf(leaf, highest_);
  collection_->digest_ += leaf.sum.digest;
  collection_->count_as(type_of(leaf.from), static_cast<ptrdiff_t>(leaf.sum.count));
  counted_ += leaf.sum.count;
}

std::unique_ptr<Collection> Collection::Builder::finish() {
  if (counted_ != tree().size()) {  // an earlier release could save an element twice
    std::string bytes(collection_->encoded_bytes(), '\0');
    collection_->encode(bytes.data());
    return decode(bytes, tree().context());
  }
  if (has_several_types()) collection_->rescan_type();
  collection_->update_rank_index();
  return std::move(collection_);
}

std::string_view Collection::blocks_in(std::string_view encoded) {
  object::ByteReader in(encoded);
  const bool known = in.byte() == kFormat;
  in.byte();
  object::CausalContext::read_from(in);
  return known && in.ok() ? encoded.substr(encoded.size() - in.remaining()) : std::string_view();
}

object::CausalContext Collection::seen_in(std::string_view encoded) {
  object::ByteReader in(encoded);
  if (in.byte() != kFormat) return {};
  in.byte();
  return object::CausalContext::read_from(in);
}

ElementType Collection::type_in(std::string_view encoded) {
  if (encoded.size() < 2) return ElementType::string;
  constexpr char kTerseTypeBits = 0x7f;
  return static_cast<ElementType>(is_encoded(encoded) ? encoded[1] : encoded[0] & kTerseTypeBits);
}

bool Collection::is_encoded(std::string_view bytes) { return bytes.starts_with(char{kFormat}); }

void PackedCollection::encode(ElementType type, std::span<const ElementView> elements,
                              std::string& out) {
  thread_local std::string data;
  const ElementBlock::Packed block = ElementBlock::pack(elements, data);
  std::array<char, kHeadBytes + kBlockHeadBytesMax> head{kFormat, std::to_underlying(type), 0};
  out.reserve(head.size() + block.data.size());
  out.assign(head.data(), kHeadBytes + block.write_head(head.data() + kHeadBytes));
  out.append(block.data);
}

bool PackedCollection::holds(std::string_view encoded) {
  if (encoded.size() > bytes_max(Collection::type_in(encoded), 1)) return false;
  object::ByteReader in(encoded);
  const bool known = in.byte() == kFormat;
  const auto type = static_cast<ElementType>(in.byte());
  const bool saw_more = in.byte() != 0;  // a causal context beyond the slot clock
  if (!known || saw_more || key_type(type) == ElementType::string) return false;
  bool plain = true;
  const auto check = [&](const ElementView& element) {
    const EntryState& state = element.state;
    if (Collection::is_expiry(element.id)) {
      plain = plain && state.form == Form::raw;
      return;
    }
    const bool simple = state.form == Form::raw || state.form == Form::counter;
    plain = plain && simple && Collection::type_of(element.id) == type && state.expiry_ms == 0;
  };
  size_t elements = 0;
  do {
    const ElementBlock::Packed block = ElementBlock::Packed::read(in);
    if (!in.ok() || block.count == 0 || !ElementBlock::unpack(block, check)) return false;
    elements += block.count;
  } while (type == ElementType::json && !in.finished());
  return plain && in.finished() && encoded.size() <= bytes_max(type, elements) &&
         PackedCollection(encoded).size() != 0;
}

PackedCollection::PackedCollection(std::string_view encoded)
    : PackedCollection(object::ByteReader(packed_blocks_in(encoded))) {}

PackedCollection::PackedCollection(object::ByteReader blocks)
    : block_(ElementBlock::Packed::read(blocks)), more_blocks_(blocks.raw(blocks.remaining())) {}

size_t PackedCollection::size() const {
  size_t size = 0;
  visit([&size](const ElementView&) {
    ++size;
    return true;
  });
  return size;
}

object::Object PackedCollection::object() const { return object_with(*this); }

}  // namespace quorate::storage
