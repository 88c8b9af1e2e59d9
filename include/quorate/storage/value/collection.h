// Collection is the in-memory value of every type but a plain string. It is a CRDT: a map
// from element ids to versions, in which all elements share the key's causal context.
//
// Each element behaves like a key of its own: its state has the same forms, and is changed and
// merged in the same way (storage/store/shard_store.h). The first byte of an element's id gives its
// type (ElementType). A string is the element with the empty id. It appears here only while a
// string and a collection that were written concurrently both exist. When elements of several types
// exist, the type of the newest element is the key's type, and only elements of that type are
// visible.
//
// Each data type defines what its ids mean: a field, a member, a position in a list. A large sorted
// set also has an index by score, ranks(), which is derived from the elements and never stored.
//
// A long string that is modified in part is also a collection, whose elements are pieces of the
// string (coordinator/values/string_pieces.h).
//
// A removed element leaves no tombstone, because the key's causal context includes the slot clock.
// The part of the context that is ahead of that clock is in seen(). Only the totals of a removed
// counter remain, as an element that is invisible to clients.
//
// A large collection is saved in segments (storage/value/segment_directory.h). Segments in the
// middle of a list or stream may be cold (only on disk). Any function that needs their elements may
// throw UnreadableSegment.
//
// Thread: the shard's. Returned states and ids point into the collection and are valid until it
// changes.
#pragma once

#include <algorithm>
#include <boost/container/small_vector.hpp>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/object/causal_context.h"
#include "quorate/object/object.h"
#include "quorate/object/range_state.h"
#include "quorate/storage/value/element_tree.h"
#include "quorate/storage/value/entry_codec.h"
#include "quorate/storage/value/scattered_dots.h"

namespace quorate::storage {

enum class ElementType : char {
  string = '\0',      // the id is empty
  piece = 'B',        // a piece of a long string; ordered (element_tree.h)
  expiry = 'x',       // the key's expiry; not part of the value
  hash = 'h',         // a field
  set = 's',          // a member, without a value
  sorted_set = 'z',   // a member; its value is the score (object/score.h)
  list = 'L',         // a position (types/list/list_ref.h); ordered
  stream = 'S',       // an entry or metadata (types/stream/stream_ref.h); ordered
  json = 'J',         // a document or a patch (types/json/json_ids.h); ordered
  bloom = 'F',        // metadata or bits of a filter (types/bloom/bloom_ref.h); ordered
  count_min = 'C',    // metadata or counters of a sketch (types/count_min/count_min_ref.h); ordered
  suggestions = 'T',  // a string to suggest (types/suggestions/suggestions_ref.h); ordered
  array = 'A',        // an index or metadata (types/array); ordered
  time_series = 'E',  // samples or metadata (types/time_series); ordered
  vector_set = 'V',   // a vector or metadata (types/vector_set); ordered
  cuckoo = 'K',       // metadata or buckets of a filter (types/cuckoo); ordered
  t_digest = 'D',     // metadata or centroids (types/t_digest); ordered
  top_k = 'O',        // metadata, counters or items (types/top_k); ordered
};

// The elements of a *composite* type are the parts of one value. They mean nothing without the
// *root* element, whose id is just the type's tag.
constexpr bool is_composite(ElementType type) {
  return type == ElementType::json || type == ElementType::bloom ||
         type == ElementType::count_min || type == ElementType::suggestions ||
         type == ElementType::time_series || type == ElementType::vector_set ||
         type == ElementType::cuckoo || type == ElementType::t_digest || type == ElementType::top_k;
}

// Whether concurrent versions of the element are read as their bitwise OR.
constexpr bool is_bit_set(std::string_view id) { return id.starts_with("Fp"); }

// Returns the type that clients see for a key with elements of this type.
constexpr ElementType key_type(ElementType elements) {
  return elements == ElementType::piece ? ElementType::string : elements;
}

class Collection {
 public:
  static constexpr std::string_view kExpiryId = "x";
  // Writes that may conflict repeat the key's expiry in this element. It counts only if a
  // concurrent removal of the key has taken kExpiryId away.
  static constexpr std::string_view kRepeatedExpiryId = "xr";
  static bool is_expiry(std::string_view id) { return type_of(id) == ElementType::expiry; }

  explicit Collection(const CollectionContext& context) : tree_(context) {}
  // Builds the collection that equals `object`. REQUIRES: the object is at rest (object/object.h).
  Collection(const CollectionContext& context, const object::Object& object);
  object::Object object() const;

  ElementType type() const { return type_; }
  // The number of elements of type(), including those that have expired.
  size_t size() const { return size_; }
  // The number of elements of other types, which are invisible to clients.
  size_t shadows() const { return rare().others; }
  std::optional<EntryState> find(std::string_view id) const;
  // Sets the state of an element. A bare tombstone removes the element. REQUIRES: `state` does not
  // point into this collection, and `place` is the place of `id` in tree().
  void set(const ElementPlace& place, std::string_view id, const EntryState& state);
  void set(std::string_view id, const EntryState& state) { set(tree_.place_of(id), id, state); }
  // Erases `count` ordered elements from the rank `first` on. REQUIRES: shadows() is 0, and another
  // element remains.
  void erase_run(size_t first, size_t count);

  // The expiry time of the key, or 0 if it has none. A composite value without its root has expired
  // when its first remaining part was written (docs/internals/merging.md, "Composite values").
  uint64_t expiry_ms() const;
  bool lacks_root() const;
  // A lower bound for the expiry times of all elements; UINT64_MAX if none expires.
  uint64_t next_expiry_ms() const { return rare().next_expiry_ms; }
  // The time of the next scan for expired elements. This is next_expiry_ms(), or later if the scans
  // of a large collection are being rate-limited.
  uint64_t next_expiry_scan_ms() const {
    return std::max(next_expiry_ms(), rare().next_expiry_scan_ms);
  }
  void set_expiry_scan_times(uint64_t next_expiry_ms, uint64_t next_expiry_scan_ms) {
    Rare& rare = make_rare();
    rare.next_expiry_ms = next_expiry_ms;
    rare.next_expiry_scan_ms = next_expiry_scan_ms;
  }

  object::CausalContext seen() const { return rare().seen.context(); }
  bool has_seen(const ScatteredDots::Run& dots) const {
    return rare_ != nullptr && rare_->seen.covers(dots);
  }
  bool has_seen(object::Dot dot) const { return has_seen({dot.actor, dot.n, dot.n}); }
  bool has_own_context() const { return rare().seen.runs() != 0; }
  void set_seen(const object::CausalContext& seen);
  void add_seen(const ScatteredDots::Run& dots) { make_rare().seen.add(dots); }
  // Drops the dots that the slot clock now covers. See ScatteredDots::drop_while().
  template <class IsKnown>
  void forget_seen(IsKnown&& is_known) {
    make_rare().seen.drop_while(is_known);
  }
  // The sum of the digests of all versions (ActorTable::digest).
  uint64_t digest() const { return digest_; }
  size_t memory_bytes() const;
  bool has_cold_segments() const { return full_bytes() != tree_.memory_bytes(); }
  // The size of the elements in bytes, including cold segments.
  size_t full_bytes() const;
  // For a long list or stream, the approximate number of bytes written since mark_saved().
  size_t unsaved_bytes() const { return rare().unsaved_bytes; }
  void mark_saved() { make_rare().unsaved_bytes = 0; }
  // Null unless the collection is saved in segments.
  SegmentDirectory* segments() const { return rare().segments.get(); }
  void set_segments(std::unique_ptr<SegmentDirectory> segments);
  // See the functions of the same names in ElementTree.
  void move_single_block(void* (*move)(void* block)) {
    tree_.move_single_block(move);
    if (ranks_ != nullptr) ranks_->move_single_block(move);
  }
  void make_cold(const ColdLeaf& leaf) { tree_.make_cold(leaf); }
  void make_resident(std::string_view from, std::vector<OwnedBlock> blocks) {
    tree_.make_resident(from, std::move(blocks));
  }
  // Returns the id range of the backlog (the elements of a list or an array, a stream's entries, or
  // the samples of a time series), or nullopt for other types. A backlog grows at its end, and its
  // middle is rarely accessed.
  static std::optional<object::ElementRange> backlog_of(ElementType type);

  // A cheap test of whether to encode the collection and try PackedCollection::holds().
  bool may_be_packed() const;
  const ElementTree& tree() const { return tree_; }
  void set_context(const CollectionContext& context) {
    tree_.set_context(context);
    if (ranks_ != nullptr) ranks_->set_context(context);
  }
  // ranks() indexes a sorted set by score and member; its ids are made by rank_id(). It is null for
  // a small set, whose index is built on demand with make_ranks().
  static constexpr size_t kUnrankedMax = 32;
  const ElementTree* ranks() const { return ranks_.get(); }
  std::unique_ptr<ElementTree> make_ranks() const;
  using RankId = boost::container::small_vector<char, 64>;
  static constexpr size_t kRankHeadBytes = 1 + sizeof(uint64_t);
  // `order` is the result of object::score_order().
  static RankId rank_id(uint64_t order, std::string_view member);

  // Calls visit(const ElementView&) for each element of type(), in unspecified order, until it
  // returns false. A view into a cold segment is valid only during the call.
  template <class Visit>
  void visit(Visit&& visit) const {
    tree_.visit_blocks_while([&](const ElementBlock& block) {
      for (size_t i = 0; i < block.size(); ++i) {
        const ElementView element = block.at(i);
        if (is_shown(element) && !visit(element)) return false;
      }
      return true;
    });
  }
  // Whether the element is visible to clients, ignoring its expiry.
  bool is_shown(const ElementView& element) const {
    return type_of(element.id) == type_ && element.state.form != Form::tombstone;
  }
  static ElementType type_of(std::string_view id) {
    return id.empty() ? ElementType::string : static_cast<ElementType>(id.front());
  }

  // The encoding is the payload of Form::collection in a row or a journal record.
  size_t encoded_bytes() const;
  char* encode(char* out) const;  // returns the end of the output
  // The part of the encoding that precedes the blocks.
  std::string encoded_head() const;
  std::string first_id() const { return std::string(tree_.first_of(*tree_.place_at(0).leaf).id); }
  // Encodes a copy of the collection in which `renew` has modified the state of each element.
  std::string encode_renewed(const std::function<void(EntryState&)>& renew) const;
  // Shifts the dots of all elements so that the lowest becomes `first`, and returns the highest.
  // Returns nullopt and changes nothing unless every element is a single value written by
  // first.actor, the dots are close together, and no segment is cold.
  std::optional<object::Dot> renumber(object::Dot first);
  // Whether all elements are of one type and each is a single version, without siblings or merge
  // metadata.
  bool is_simple() const;
  // Returns the encoding of an empty collection of this type.
  static std::string encoded_type(ElementType type);
  // Null if the bytes are malformed.
  static std::unique_ptr<Collection> decode(std::string_view bytes,
                                            const CollectionContext& context);
  class Builder;
  // These read the head of an encoding without decoding the elements, so they also work on a
  // compressed payload. They return an empty result, or `string`, if the bytes are malformed.
  static object::CausalContext seen_in(std::string_view encoded);
  static ElementType type_in(std::string_view encoded);
  static std::string_view blocks_in(std::string_view encoded);
  // Whether the bytes start like the output of encode(). A terse payload (terse_collection.h) does
  // not.
  static bool is_encoded(std::string_view bytes);

 private:
  // While elements of several types exist, the newest live element determines the key's type.
  struct Newest {
    ElementType type{};
    object::Hlc hlc = 0;
    object::Dot dot;
  };
  // Fields that few collections need. They are allocated on demand.
  struct Rare {
    Rare();
    ~Rare();
    bool is_empty() const;

    ScatteredDots seen;
    std::unique_ptr<SegmentDirectory> segments;
    size_t unsaved_bytes = 0;
    uint64_t next_expiry_ms = UINT64_MAX, next_expiry_scan_ms = 0;
    size_t others = 0;  // the number of live elements of other types
    std::optional<Newest> newest;
  };
  const Rare& rare() const { return rare_ == nullptr ? kNothingRare : *rare_; }
  Rare& make_rare() {
    if (rare_ == nullptr) rare_ = std::make_unique<Rare>();
    return *rare_;
  }
  static const Rare kNothingRare;

  const object::ActorTable& actors() const { return tree_.context().actors; }
  void count(const ElementView& element, int change);
  void count_as(ElementType type, ptrdiff_t change);
  void rank(const ElementView& element, int change);
  void update_rank_index();
  void choose_type(const ElementView& set, bool was_newest);
  void rescan_type();
  bool is_newest(const ElementView& element) const;

  ElementTree tree_;
  std::unique_ptr<ElementTree> ranks_;
  std::unique_ptr<Rare> rare_;
  uint64_t digest_ = 0;
  uint32_t size_ = 0;
  ElementType type_ = ElementType::hash;
};
static_assert(sizeof(Collection) == 64, "there may be millions of small ones");

// Builds a collection from its encoded blocks. This is fastest if they arrive in tree order.
class Collection::Builder {
 public:
  // Reads the type and the causal context from the head of `encoded`.
  Builder(std::string_view encoded, const CollectionContext& context);

  // Returns false if the blocks are malformed. The builder must then be discarded.
  [[nodiscard]] bool add_blocks(std::string_view blocks);
  // REQUIRES: as for ElementTree::add_cold_leaf(), and the run is part of a backlog.
  void add_cold(const ColdLeaf& leaf);
  const ElementTree& tree() const { return collection_->tree_; }
  bool has_several_types() const { return collection_->shadows() != 0; }
  // REQUIRES: no leaf is cold if has_several_types().
  std::unique_ptr<Collection> finish();

 private:
  std::unique_ptr<Collection> collection_;
  uint64_t highest_ = 0;
  size_t counted_ = 0;
};

// PackedCollection is a read-only view of a small collection that has not changed recently. The
// entry stores such a collection as the bytes of Collection::encode(), which need half the memory.
// All elements except the key's expiry have the same type, and each has a single value that does
// not expire. The bytes must outlive the view.
class PackedCollection {
 public:
  static constexpr size_t kBytesMax = 512;
  // A JSON document may be larger if it has few elements, because a read then skips most bytes.
  static constexpr size_t kDocumentBytesMax = 64u << 10, kDocumentElementsMax = 32;
  static size_t bytes_max(ElementType type, size_t elements) {
    const bool is_document = type == ElementType::json && elements <= kDocumentElementsMax;
    return is_document ? kDocumentBytesMax : kBytesMax;
  }
  static constexpr size_t kHeadBytes = 3;  // format, type, empty causal context
  // Whether these bytes encode a collection that meets the conditions above, and has no causal
  // context.
  static bool holds(std::string_view encoded);
  // Replaces `out` with the encoding of these elements. REQUIRES: there is at least one.
  static void encode(ElementType type, std::span<const ElementView> elements, std::string& out);

  // REQUIRES: holds(encoded), apart from a causal context (key_context.h), which this ignores.
  explicit PackedCollection(std::string_view encoded);

  size_t size() const;
  std::optional<EntryState> find(std::string_view id) const {
    const auto state = ElementBlock::find_in(block_, id);
    return state || more_blocks_.empty() ? state : rest().find(id);
  }
  // See Collection::visit().
  template <class Visit>
  void visit(Visit&& visit) const {
    bool on = true;
    visit_all([&](const ElementView& element) {
      if (on && Collection::type_of(element.id) != ElementType::expiry) on = visit(element);
    });
  }
  object::Object object() const;
  // Like visit(), but includes the element that holds the key's expiry.
  template <class Visit>
  void visit_all(Visit&& visit) const {
    for (PackedCollection part = *this;; part = part.rest()) {
      ElementBlock::unpack(part.block_, visit);
      if (part.more_blocks_.empty()) return;
    }
  }

 private:
  explicit PackedCollection(object::ByteReader blocks);
  PackedCollection rest() const { return PackedCollection(object::ByteReader(more_blocks_)); }

  ElementBlock::Packed block_;
  std::string_view more_blocks_;
};

}  // namespace quorate::storage
