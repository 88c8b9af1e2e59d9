// An ElementTree stores the elements of a collection in a B+ tree whose leaves are ElementBlocks.
//
// Ids that begin with a capital letter are *ordered*: their elements come first, sorted by the
// bytes of the id. All other elements follow, sorted by hash and then by bytes. Within a leaf these
// are stored in insertion order; only splits and scans sort them. Branches compare an id's
// *number*. For an ordered id this is its first eight bytes, whose highest bit is clear. For any
// other id it is the hash with that bit set. The hash has no seed, so all nodes have the same
// order. Among equal numbers, branches compare the next eight bytes of an ordered id, and then the
// first ids of their leaves. So deliberately colliding ids cost one binary search per level.
//
// Each branch stores the count and the digest of the elements in each child's subtree, as in an
// order-statistic tree or a Merkle tree. Finding the n-th element, or the digest of any range,
// therefore costs as much as a lookup by id. A small collection is a single block.
//
// A *cold leaf* is a placeholder for a run of ordered elements that is only on disk. A function
// that needs one of them calls the ColdLeafReader to load the run, and propagates its exception.
//
// Thread: the shard's. An ElementPlace is valid until an element is put or erased, or a run becomes
// cold.
#pragma once

#include <algorithm>
#include <boost/container/small_vector.hpp>
#include <boost/container/static_vector.hpp>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <stdexcept>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/object/dot.h"
#include "quorate/storage/value/element_block.h"
#include "quorate/storage/value/element_branch.h"

namespace quorate::storage {

// A point in the order of the tree.
struct ElementOrder {
  uint64_t number = 0;
  std::string_view id;

  friend auto operator<=>(const ElementOrder&, const ElementOrder&) = default;
};

struct SegmentDirectory;

struct ColdLeaf {
  std::string_view from, until;  // ordered ids that bound the run
  ElementSum sum;
  SegmentDirectory* directory = nullptr;
};

// Thrown when the elements of a cold leaf cannot be read. The tree is unchanged.
class UnreadableSegment : public std::runtime_error {
 public:
  using std::runtime_error::runtime_error;
};

// Reads the elements of cold leaves from disk. Both functions throw UnreadableSegment on failure.
class ColdLeafReader {
 public:
  virtual ~ColdLeafReader() = default;
  // Returns the blocks of the run, in order. The leaf stays cold.
  virtual std::vector<OwnedBlock> read(const ColdLeaf& leaf) = 0;
  // Reads the blocks of the run and passes them to ElementTree::make_resident().
  virtual void load(const ColdLeaf& leaf) = 0;
};

// The dependencies of a collection. A context must outlive all collections that use it.
struct CollectionContext {
  const object::ActorTable& actors;
  ColdLeafReader* cold_leaves = nullptr;  // may be null if there are no cold leaves
  uint64_t hash_mask = UINT64_MAX;        // tests keep few bits, so that hashes collide
};

// The position at which an element is stored, or would be inserted.
struct ElementPlace {
  struct Step {
    ElementBranch* branch;
    unsigned child;
  };
  boost::container::static_vector<Step, 12> path;  // from the root
  ElementBlock* leaf = nullptr;
  size_t index = 0;
  uint64_t number = 0;  // the id's number
  uint16_t loads = 0;   // the tree's load count; `path` is stale once that changes
  bool found = false;

  ElementView element() const { return leaf->at(index); }
};

constexpr bool is_ordered(std::string_view id) {
  return !id.empty() && id.front() >= 'A' && id.front() <= 'Z';
}

class ElementTree {
 public:
  static constexpr uint64_t kHashed = uint64_t{1} << 63;  // set in the number of every hashed id

  explicit ElementTree(const CollectionContext& context) : context_(&context) {}
  ~ElementTree();
  ElementTree(const ElementTree&) = delete;
  ElementTree& operator=(const ElementTree&) = delete;

  const CollectionContext& context() const { return *context_; }
  // REQUIRES: the new context agrees with the old one on all actors and hashes in this tree.
  void set_context(const CollectionContext& context) { context_ = &context; }
  size_t size() const { return size_; }
  size_t memory_bytes() const { return memory_bytes_; }

  ElementOrder order_of(std::string_view id) const { return {number_of(id), id}; }
  ElementPlace place_of(std::string_view id) const;
  // The starting point for prefetching an element in a tree of several blocks (element_prefetch.h).
  struct Search {
    const ElementBranch* branch = nullptr;  // the leaf's parent, which has not been read yet
    uint64_t number = 0;
    uint16_t tag = 0;
  };
  std::optional<Search> search_for(std::string_view id) const;
  // Inserts or replaces the element at its place. REQUIRES: it does not point into the tree.
  void put(ElementPlace place, const ElementView& element);
  // Erases `count` elements from the place on. REQUIRES: they are all in its leaf.
  void erase(const ElementPlace& place, size_t count = 1);

  // Adds the elements of an encoded block and calls visit(const ElementView&) for each. This is
  // fastest if they sort after all existing elements. Returns false if the block is malformed; the
  // tree must then be discarded. `highest` tracks the highest id number added so far, and must
  // start at 0.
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
  // REQUIRES: the run is not empty and sorts after all existing elements.
  void add_cold_leaf(const ColdLeaf& leaf, uint64_t& highest);
  // Replaces the elements of the run with a cold leaf. REQUIRES: they are in memory, `leaf.sum` is
  // their sum, and there are elements both before and after them.
  void make_cold(const ColdLeaf& leaf);
  // REQUIRES: `blocks` are the run of the cold leaf that begins at `from`.
  void make_resident(std::string_view from, std::vector<OwnedBlock> blocks);

  // If the tree is a single block, this passes it to `move`, which returns its new address.
  void move_single_block(void* (*move)(void* block)) {
    if (root_ != nullptr && height_ == 0) root_ = move(root_);
  }
  // REQUIRES: no leaf is cold.
  void shift_dots(uint64_t by);

  ElementSum sum() const { return root_ == nullptr ? ElementSum{} : sum_below(root_, height_); }
  // Returns the sum of the elements before `point`. Cold leaves stay cold.
  ElementSum sum_before(const ElementOrder& point) const;

  // REQUIRES: rank < size().
  ElementPlace place_at(size_t rank) const;
  ElementView at(size_t rank) const { return place_at(rank).element(); }
  // How many elements come before the place.
  size_t rank_of(const ElementPlace& place) const;
  enum class Way : uint8_t { forward, backward };
  // Moves `place` to the next or previous element. Returns false if there is none. REQUIRES: there
  // is an element at `place`.
  bool move(ElementPlace& place, Way way) const;

  // leaf_at() returns the leaf that contains the element of this rank. The leaf may be cold.
  // REQUIRES: rank < size().
  struct Leaf {
    const ElementBlock* block = nullptr;
    size_t begin = 0, end = 0;  // ranks
  };
  Leaf leaf_at(size_t rank) const;
  // REQUIRES: block.is_cold().
  static ColdLeaf cold_leaf_of(const ElementBlock& block);
  // Calls visit(const ElementBlock&) for the leaf or, if it is cold, for each block of its run,
  // until it returns false. Returns false if it did. Blocks of a run are valid during the call.
  template <class Visit>
  bool visit_leaf(const ElementBlock& leaf, Way way, Visit&& visit) const {
    if (!leaf.is_cold()) [[likely]]
      return visit(leaf);
    std::vector<OwnedBlock> blocks = context_->cold_leaves->read(cold_leaf_of(leaf));
    if (way == Way::backward) std::ranges::reverse(blocks);
    return std::ranges::all_of(blocks, [&](const OwnedBlock& block) { return visit(*block); });
  }

  // Calls visit(const ElementView&) for `count` ordered elements from the rank `first` on, and
  // loads their leaves. REQUIRES: there are that many, and at least one.
  template <class Visit>
  void visit_run(size_t first, size_t count, Visit&& visit) const {
    ElementPlace place = place_at(first);
    do {
      visit(place.element());
    } while (--count > 0 && move(place, Way::forward));
  }
  // Calls visit(number, const ElementView&) in ascending order of id numbers, starting at `from`,
  // until it returns false. Returns false if it did. visit() must not change the tree.
  template <class Visit>
  bool scan(uint64_t from, Visit&& visit) const {
    const auto visit_sorted = [&](const ElementBlock& block) {
      return std::ranges::all_of(sorted(block), [&](const auto& of) {
        return of.first < from || visit(of.first, block.at(of.second));
      });
    };
    return root_ == nullptr || visit_below(root_, height_, from, visit_sorted);
  }
  // Returns the position of the block's first element in tree order.
  ElementOrder first_of(const ElementBlock& leaf) const;
  // Calls visit(const ElementBlock&) for each block in order, starting with the block where `id`
  // belongs, until it returns false. Returns false if it did.
  template <class Visit>
  bool visit_blocks_from(std::string_view id, Visit&& visit) const {
    ElementPlace place = place_of(id);
    if (place.leaf == nullptr) return true;
    do {
      if (!visit(std::as_const(*place.leaf))) return false;
      place.index = place.leaf->size() - 1;
    } while (move(place, Way::forward));
    return true;
  }
  // Calls visit(const ElementBlock&) for each block, in order, as visit_leaf() does.
  template <class Visit>
  bool visit_blocks_while(Visit&& visit) const {
    return root_ == nullptr || visit_below(root_, height_, 0, visit);
  }
  template <class Visit>
  void visit_blocks(Visit&& visit) const {
    visit_blocks_while([&visit](const ElementBlock& block) {
      visit(block);
      return true;
    });
  }
  // Calls visit(const ElementView&) for each element of those blocks.
  template <class Visit>
  void visit_all(Visit&& visit) const {
    visit_blocks([&visit](const ElementBlock& block) {
      for (size_t i = 0; i < block.size(); ++i) visit(block.at(i));
    });
  }

 private:
  using Path = decltype(ElementPlace::path);
  using Order = boost::container::small_vector<std::pair<uint64_t, uint32_t>, 128>;

  uint64_t number_of(std::string_view id) const;
  unsigned child_for(const ElementBranch& branch, unsigned height, const ElementOrder& point) const;
  ElementPlace leaf_of(const ElementOrder& point) const;
  ElementPlace leaf_of_rank(size_t rank) const;
  ElementPlace with_current_path(const ElementPlace& place) const;
  Order sorted(const ElementBlock& leaf) const;
  ElementSum sum_of(const ElementView& element) const;
  ElementSum sum_below(const void* node, unsigned height) const;
  void add_along(const Path& path, const ElementSum& sum);
  void append(ElementBlock*& block, const ElementView& element, uint64_t number);
  void destroy(ElementBlock* block);
  void add_leaf(ElementBlock* leaf, uint64_t low, uint64_t highest);
  void insert_leaf_after(const Path& path, ElementBlock* leaf, const ElementOrder& low);
  void relink(const Path& path, ElementBlock* leaf);
  void put_beside(const ElementPlace& place, const ElementView& element);
  static size_t cut_of(const ElementBlock& whole, const Order& order);
  void split(const ElementPlace& place);
  void split_at(const ElementPlace& place, const Order& order, size_t cut);
  void begin_leaf_at(size_t rank, std::string_view low);
  void insert_after(Path path, ElementBranch::Child child);
  void remove_child(Path path);
  void merge_small(const ElementPlace& place);
  void destroy_below(void* node, unsigned height);
  ElementBlock* make_cold_block(const ColdLeaf& leaf);

  // Skips children whose numbers are all below `from`.
  template <class Visit>
  bool visit_below(const void* node, unsigned height, uint64_t from, Visit& visit) const {
    if (height == 0)
      return visit_leaf(*static_cast<const ElementBlock*>(node), Way::forward, visit);
    const auto& branch = *static_cast<const ElementBranch*>(node);
    for (unsigned i = 0; i < branch.size; ++i) {
      if (i + 1 < branch.size && branch.low[i + 1] < from) continue;
      if (!visit_below(branch.at[i], height - 1, from, visit)) return false;
    }
    return true;
  }

  const CollectionContext* context_;
  void* root_ = nullptr;  // an ElementBlock if height_ is 0
  size_t memory_bytes_ = 0;
  uint32_t size_ = 0;
  uint16_t height_ = 0;
  uint16_t loads_ = 0;  // counts loads of cold leaves; wraps around
};
static_assert(sizeof(ElementTree) == 32, "there may be millions of small ones");

}  // namespace quorate::storage
