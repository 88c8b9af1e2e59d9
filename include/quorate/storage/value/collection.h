// Collection: the value of a hash, set, sorted set, list or stream, in memory.
//
// An element is like a key of its own, with the clock of its key: its state has the same forms, and
// is changed and merged in the same way (shard_store.h). The first byte of an element's id says
// what it belongs to (ElementType). A string is the element without an id, which is here only while
// a hash and a string, written without knowledge of each other, stand side by side. Then the type
// of the newest element is the key's, and its elements alone are seen.
//
// What an id names is the type's matter: a field, a member, a place in a list. A large sorted set
// has its elements a second time in ranks(), which is derived from them and never stored.
//
// A long string that is changed in part is a collection, too, of pieces
// (coordinator/values/string_ref.h).
//
// An element that was removed leaves nothing, because the key saw all that its slot clock says.
// What it saw ahead of that clock is in seen(). Only the totals of counters stay, as an element
// that no client sees.
//
// A large collection is saved in segments (storage/value/segment_directory.h). Those in the middle
// of a list or stream may be cold: whatever needs their elements may throw UnreadableSegment.
//
// Thread: the shard's. States and ids that are returned view the collection, until it changes.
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
  string = '\0',     // no id
  piece = 'B',       // of a long string; ordered (element_tree.h)
  expiry = 'x',      // the key's expiry; no part of the value
  hash = 'h',        // a field
  set = 's',         // a member, without a value
  sorted_set = 'z',  // a member; its value is the score (object/score.h)
  list = 'L',        // a position (coordinator/values/list_ref.h); ordered
  stream = 'S',      // an entry, or what belongs to it (coordinator/values/stream_ref.h); ordered
};

// What clients take the key for whose elements these are.
constexpr ElementType key_type(ElementType elements) {
  return elements == ElementType::piece ? ElementType::string : elements;
}

class Collection {
 public:
  static constexpr std::string_view kExpiryId = "x";

  explicit Collection(const CollectionContext& context) : tree_(context) {}
  // Equal to the object, which is at rest.
  Collection(const CollectionContext& context, const object::Object& object);
  object::Object object() const;

  ElementType type() const { return type_; }
  // Elements of that type. Those whose own expiry is past are among them.
  size_t size() const { return size_; }
  // Elements of another type, which no client sees.
  size_t shadows() const { return rare().others; }
  std::optional<EntryState> find(std::string_view id) const;
  // A state that says nothing removes the element. REQUIRES: it views nothing of this; the place is
  // the id's in tree().
  void set(const ElementPlace& place, std::string_view id, const EntryState& state);
  void set(std::string_view id, const EntryState& state) { set(tree_.place_of(id), id, state); }

  // Of the key, 0 if it has none.
  uint64_t expiry_ms() const;
  // No element expires earlier; UINT64_MAX if none does at all.
  uint64_t next_expiry_ms() const { return rare().next_expiry_ms; }
  // When to look for elements that have expired: at once then, but in a large collection not all
  // the time.
  uint64_t next_look_ms() const { return std::max(next_expiry_ms(), rare().next_look_ms); }
  void looked(uint64_t next_expiry_ms, uint64_t next_look_ms) {
    Rare& rare = make_rare();
    rare.next_expiry_ms = next_expiry_ms;
    rare.next_look_ms = next_look_ms;
  }

  object::CausalContext seen() const { return rare().seen.context(); }
  bool has_seen(const ScatteredDots::Run& dots) const {
    return rare_ != nullptr && rare_->seen.covers(dots);
  }
  bool has_seen(object::Dot dot) const { return has_seen({dot.actor, dot.n, dot.n}); }
  bool has_own_context() const { return rare().seen.runs() != 0; }
  void set_seen(const object::CausalContext& seen) {
    if (!seen.empty() || rare_ != nullptr) make_rare().seen = ScatteredDots(seen);
  }
  void add_seen(const ScatteredDots::Run& dots) { make_rare().seen.add(dots); }
  // As ScatteredDots::drop_while(), for what the slot's clock has come to cover.
  template <class IsKnown>
  void forget_seen(IsKnown&& is_known) {
    make_rare().seen.drop_while(is_known);
  }
  // The sum of the digests of all versions (ActorTable::digest).
  uint64_t digest() const { return digest_; }
  size_t memory_bytes() const;
  bool has_cold_segments() const { return full_bytes() != tree_.memory_bytes(); }
  // With the segments that are cold.
  size_t full_bytes() const;
  // Of a long list or stream: about how much was written to it since mark_saved().
  size_t unsaved_bytes() const { return rare().unsaved_bytes; }
  void mark_saved() { make_rare().unsaved_bytes = 0; }
  // Null unless it is saved in segments.
  SegmentDirectory* segments() const { return rare().segments.get(); }
  void set_segments(std::unique_ptr<SegmentDirectory> segments);
  // As those of ElementTree.
  void make_cold(const ColdLeaf& leaf) { tree_.make_cold(leaf); }
  void make_resident(std::string_view from, std::vector<OwnedBlock> blocks) {
    tree_.make_resident(from, std::move(blocks));
  }
  // The ids of a list's elements or a stream's entries; nothing for other types. A backlog grows at
  // its end, and its middle is rarely used.
  static std::optional<object::ElementRange> backlog_of(ElementType type);

  // Whether it is worth encoding it to ask PackedCollection::holds().
  bool may_be_packed() const;
  const ElementTree& tree() const { return tree_; }
  void set_context(const CollectionContext& context) {
    tree_.set_context(context);
    if (ranks_ != nullptr) ranks_->set_context(context);
  }
  // The elements of a sorted set by score and member: their ids are rank_id(). Null if it is so
  // small that they are made when they are needed.
  static constexpr size_t kUnrankedMax = 32;
  const ElementTree* ranks() const { return ranks_.get(); }
  std::unique_ptr<ElementTree> make_ranks() const;
  using RankId = boost::container::small_vector<char, 64>;
  static constexpr size_t kRankHeadBytes = 1 + sizeof(uint64_t);
  // `order`: object::score_order().
  static RankId rank_id(uint64_t order, std::string_view member);

  // Calls visit(const ElementView&) for each element of type(), in no order that means anything,
  // until it returns false. A view of a cold segment lasts for the call.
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
  // Whether a client sees the element, apart from its expiry.
  bool is_shown(const ElementView& element) const {
    return type_of(element.id) == type_ && element.state.form != Form::tombstone;
  }
  static ElementType type_of(std::string_view id) {
    return id.empty() ? ElementType::string : static_cast<ElementType>(id.front());
  }

  // The payload of Form::collection, in a row or a record.
  size_t encoded_bytes() const;
  char* encode(char* out) const;  // returns its end
  // What comes before the blocks in that.
  std::string encoded_head() const;
  std::string first_id() const { return std::string(tree_.first_of(*tree_.place_at(0).leaf).id); }
  // Of another collection with the same elements, each as `renew` leaves its state.
  std::string encode_renewed(const std::function<void(EntryState&)>& renew) const;
  // Gives the elements dots from this one on, at the distances they have, and returns the last.
  // Nothing, and nothing is changed, if an element is not just one value that its actor wrote, if
  // they are far apart, or if some are cold.
  std::optional<object::Dot> renumber(object::Dot first);
  // Whether a client could have siblings of an element, or has merged it.
  bool is_simple() const;
  // Of a collection of that type without elements.
  static std::string encoded_type(ElementType type);
  // Null if the bytes are malformed.
  static std::unique_ptr<Collection> decode(std::string_view bytes,
                                            const CollectionContext& context);
  class Builder;
  // What can be said without reading the elements, also of a compressed payload. Empty or `string`
  // if the bytes are malformed.
  static object::CausalContext seen_in(std::string_view encoded);
  static ElementType type_in(std::string_view encoded);
  static std::string_view blocks_in(std::string_view encoded);
  // Whether the bytes begin as encode() does; those of terse_collection.h do not.
  static bool is_encoded(std::string_view bytes);

 private:
  // The newest element that could be seen, while there are several types: it says which is.
  struct Newest {
    ElementType type{};
    object::Hlc hlc = 0;
    object::Dot dot;
  };
  // What few collections have.
  struct Rare {
    Rare();
    ~Rare();

    ScatteredDots seen;
    std::unique_ptr<SegmentDirectory> segments;
    size_t unsaved_bytes = 0;
    uint64_t next_expiry_ms = UINT64_MAX, next_look_ms = 0;
    size_t others = 0;  // elements of other types that could be seen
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
  void keep_ranks();
  void choose_type(const ElementView& set, bool was_newest);
  void look_for_type();
  bool is_newest(const ElementView& element) const;

  ElementTree tree_;
  std::unique_ptr<ElementTree> ranks_;
  std::unique_ptr<Rare> rare_;
  uint64_t digest_ = 0;
  uint32_t size_ = 0;
  ElementType type_ = ElementType::hash;
};
static_assert(sizeof(Collection) == 64, "there may be millions of small ones");

// Makes a collection from its blocks, best in the order of the tree.
class Collection::Builder {
 public:
  // Takes the type and the context from the beginning of `encoded`.
  Builder(std::string_view encoded, const CollectionContext& context);

  // False if they are malformed; the builder is then good for nothing.
  [[nodiscard]] bool add_blocks(std::string_view blocks);
  // REQUIRES: as for ElementTree::add_cold_leaf(); the run is of a backlog.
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

// PackedCollection: a small collection that was not changed lately, as its entry keeps it: the
// bytes of Collection::encode(), which take half the memory. All elements but the key's expiry are
// of one type, and each has one value that does not expire. Views the bytes.
class PackedCollection {
 public:
  static constexpr size_t kBytesMax = 512;
  static constexpr size_t kHeadBytes = 3;  // format, type, nothing seen
  // Whether these bytes are such a collection.
  static bool holds(std::string_view encoded);
  // Makes `out` the bytes of one with these elements. REQUIRES: there is one at least.
  static void encode(ElementType type, std::span<const ElementView> elements, std::string& out);

  // REQUIRES: holds(encoded).
  explicit PackedCollection(std::string_view encoded);

  size_t size() const;
  std::optional<EntryState> find(std::string_view id) const {
    return ElementBlock::find_in(block_, id);
  }
  // As Collection::visit().
  template <class Visit>
  void visit(Visit&& visit) const {
    bool on = true;
    visit_all([&](const ElementView& element) {
      if (on && Collection::type_of(element.id) != ElementType::expiry) on = visit(element);
    });
  }
  object::Object object() const;
  // The key's expiry, too.
  template <class Visit>
  void visit_all(Visit&& visit) const {
    ElementBlock::unpack(block_, visit);
  }

 private:
  ElementBlock::Packed block_;
};

}  // namespace quorate::storage
