// ElementTree: the elements of a collection as a B+ tree whose leaves are blocks.
//
// Ids that begin with a capital letter are ordered: their elements stand first, in the order of the
// ids' bytes, everywhere. The others follow in the order of their hashes; a leaf keeps them in the
// order in which they came, and only a split and a scan sort them. An id's *number* is what the
// branches compare: of an ordered one its first eight bytes, whose highest bit is clear, else its
// hash with that bit set.
//
// Each branch counts the elements below it, so that the n-th one is found as quickly as one by its
// id. A small collection is a single block.
//
// Thread: the shard's. An ElementPlace is valid until the tree changes.
#pragma once

#include <algorithm>
#include <array>
#include <boost/container/small_vector.hpp>
#include <boost/container/static_vector.hpp>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>

#include "quorate/object/dot.h"
#include "quorate/storage/element_block.h"

namespace quorate::storage {

// What the ids' hashes and the handles in dots mean. Outlives all that use it.
struct CollectionContext {
  uint64_t hash_seed = 0;
  const object::ActorTable& actors;
};

struct ElementBranch {
  static constexpr unsigned kChildrenMax = 64;
  struct Child {
    uint64_t low = 0;  // no number below it is lower, but for a first child
    uint64_t elements = 0;
    void* at = nullptr;  // an ElementBlock on the lowest level, else an ElementBranch
  };
  // The last one whose `low` is not above the number, else the first.
  unsigned child_for(uint64_t number) const {
    unsigned child = 0;
    for (unsigned rest = size; rest > 1;) {  // no step depends on a branch of the processor's
      const unsigned half = rest / 2;
      child += low[child + half] <= number ? half : 0;
      rest -= half;
    }
    return child;
  }
  // REQUIRES: size < kChildrenMax.
  void insert(unsigned place, const Child& child);
  void erase(unsigned place);
  // Moves the children from there on to a branch that has none.
  void split(unsigned place, ElementBranch& to);

  unsigned size = 0;
  // By child; apart, because a search reads only the first.
  std::array<uint64_t, kChildrenMax> low{}, elements{};
  std::array<void*, kChildrenMax> at{};
};

// Where an element is, or would be.
struct ElementPlace {
  struct Step {
    ElementBranch* branch;
    unsigned child;
  };
  boost::container::static_vector<Step, 12> path;  // from the root
  ElementBlock* leaf = nullptr;
  size_t index = 0;
  uint64_t number = 0;  // of the id
  bool found = false;

  ElementView element() const { return leaf->at(index); }
};

constexpr bool is_ordered(std::string_view id) {
  return !id.empty() && id.front() >= 'A' && id.front() <= 'Z';
}

class ElementTree {
 public:
  explicit ElementTree(const CollectionContext& context) : context_(&context) {}
  ~ElementTree();
  ElementTree(const ElementTree&) = delete;
  ElementTree& operator=(const ElementTree&) = delete;

  const CollectionContext& context() const { return *context_; }
  // Which says the same of all that is here.
  void set_context(const CollectionContext& context) { context_ = &context; }
  size_t size() const { return size_; }
  size_t memory_bytes() const { return memory_bytes_; }

  ElementPlace place_of(std::string_view id) const;
  // What a search for an id begins with, in a collection of several blocks (element_prefetch.h).
  struct Search {
    const ElementBranch* branch = nullptr;  // above the leaf; nothing of it was read
    uint64_t number = 0;
    uint16_t tag = 0;
  };
  std::optional<Search> search_for(std::string_view id) const;
  // Sets the element whose place that is. REQUIRES: it views nothing of the tree.
  void put(ElementPlace place, const ElementView& element);
  // REQUIRES: place.found.
  void erase(const ElementPlace& place);

  // Adds what a block was, best behind all other elements, and calls visit(const ElementView&) for
  // each. False if it is malformed; the tree is then good for nothing. `highest`: of all numbers
  // that were added so, at first 0.
  template <class Visit>
  bool add_leaf(const ElementBlock::Packed& packed, uint64_t& highest, Visit&& visit) {
    ElementBlock* leaf = nullptr;
    uint64_t low = UINT64_MAX, high = 0;
    const bool whole = ElementBlock::unpack(packed, [&](const ElementView& element) {
      const uint64_t number = number_of(element.id);
      low = std::min(low, number);
      high = std::max(high, number);
      append(leaf, element, number);
      visit(element);
    });
    if (leaf != nullptr) add_leaf(leaf, low, highest);
    highest = std::max(highest, high);
    return leaf != nullptr && whole;
  }

  void shift_dots(uint64_t by) {
    visit_blocks(
        [by](const ElementBlock& block) { const_cast<ElementBlock&>(block).shift_dots(by); });
  }

  // REQUIRES: rank < size().
  ElementPlace place_at(size_t rank) const;
  ElementView at(size_t rank) const { return place_at(rank).element(); }
  // How many elements come before the place.
  size_t rank_of(const ElementPlace& place) const;
  enum class Way : uint8_t { on, back };
  // To the next element; false if there is none. REQUIRES: there is an element at the place.
  bool move(ElementPlace& place, Way way) const;

  // Calls visit(number, const ElementView&) in the order of numbers, from this one on, until it
  // returns false. Returns false if it did. visit() must not change the tree.
  template <class Visit>
  bool scan(uint64_t from, Visit&& visit) const {
    return root_ == nullptr || scan_below(root_, height_, from, visit);
  }
  // Of the elements in a block the first one, in the order of the tree.
  std::string_view first_of(const ElementBlock& leaf) const {
    return leaf.id(order_of(leaf).front().second);
  }
  // Whether an element stands before another.
  bool is_before(std::string_view id, std::string_view other) const;
  // Calls visit(const ElementBlock&) for each block, in order, from the one on where the element is
  // or would be, until it returns false. Returns false if it did.
  template <class Visit>
  bool visit_blocks_from(std::string_view id, Visit&& visit) const {
    ElementPlace place = leaf_of(number_of(id), id);
    if (place.leaf == nullptr) return true;
    do {
      if (!visit(std::as_const(*place.leaf))) return false;
      place.index = place.leaf->size() - 1;
    } while (move(place, Way::on));
    return true;
  }
  // Calls visit(const ElementBlock&) for each block, in order.
  template <class Visit>
  void visit_blocks(Visit&& visit) const {
    if (root_ != nullptr) visit_below(root_, height_, visit);
  }

 private:
  using Path = decltype(ElementPlace::path);
  using Order = boost::container::small_vector<std::pair<uint64_t, uint32_t>, 128>;

  uint64_t number_of(std::string_view id) const;
  ElementPlace leaf_of(uint64_t number, std::string_view id) const;
  Order order_of(const ElementBlock& leaf) const;
  void append(ElementBlock*& block, const ElementView& element, uint64_t number);
  void destroy(ElementBlock* block);
  void add_leaf(ElementBlock* leaf, uint64_t low, uint64_t highest);
  void relink(const Path& path, ElementBlock* leaf);
  void put_beside(const ElementPlace& place, const ElementView& element);
  static size_t cut_of(const ElementBlock& whole, const Order& order);
  void split(const ElementPlace& place);
  void add_behind(Path path, ElementBranch::Child child);
  void remove_child(Path path);
  void merge_small(const ElementPlace& place);
  void destroy_below(void* node, unsigned height);

  template <class Visit>
  bool scan_below(const void* node, unsigned height, uint64_t from, Visit& visit) const {
    if (height == 0) {
      const auto& leaf = *static_cast<const ElementBlock*>(node);
      for (const auto& [number, index] : order_of(leaf)) {
        if (number >= from && !visit(number, leaf.at(index))) return false;
      }
      return true;
    }
    const auto& branch = *static_cast<const ElementBranch*>(node);
    for (unsigned i = 0; i < branch.size; ++i) {
      if (i + 1 < branch.size && branch.low[i + 1] <= from) continue;
      if (!scan_below(branch.at[i], height - 1, from, visit)) return false;
    }
    return true;
  }
  template <class Visit>
  void visit_below(const void* node, unsigned height, Visit& visit) const {
    if (height == 0) return visit(*static_cast<const ElementBlock*>(node));
    const auto& branch = *static_cast<const ElementBranch*>(node);
    for (unsigned i = 0; i < branch.size; ++i) {
      visit_below(branch.at[i], height - 1, visit);
    }
  }

  const CollectionContext* context_;
  void* root_ = nullptr;  // an ElementBlock if height_ is 0
  size_t memory_bytes_ = 0;
  uint32_t size_ = 0;
  uint32_t height_ = 0;
};
static_assert(sizeof(ElementTree) == 32, "there may be millions of small ones");

}  // namespace quorate::storage
