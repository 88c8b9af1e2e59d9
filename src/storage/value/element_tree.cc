#include "quorate/storage/value/element_tree.h"

#include <cstring>
#include <ranges>
#include <string>
#include <utility>

#include "quorate/object/codec.h"
#include "quorate/object/key.h"
#include "quorate/runtime/assert.h"
#include "quorate/storage/value/key_digest.h"

namespace quorate::storage {
namespace {

constexpr size_t kBranchBytes = sizeof(ElementBranch);
// A leaf below kSmallBytes is merged with a neighbour if together they fit in kMergedBytesMax.
constexpr size_t kSmallBytes = ElementBlock::kBytesMax / 4;
constexpr size_t kMergedBytesMax = ElementBlock::kBytesMax * 3 / 4;

uint16_t tag_of(uint64_t number) { return static_cast<uint16_t>(number); }

// Returns the first eight bytes as a big-endian number. Missing bytes count as zeros.
uint64_t first_word(std::string_view bytes) {
  if (bytes.size() >= sizeof(uint64_t)) return object::get_big_endian<uint64_t>(bytes.data());
  std::array<char, sizeof(uint64_t)> word{};
  bytes.copy(word.data(), word.size());
  return object::get_big_endian<uint64_t>(word.data());
}

IdPrefix prefix_of(const ElementOrder& point) {
  const bool has_tail = point.number < ElementTree::kHashed && point.id.size() > sizeof(uint64_t);
  return {point.number, has_tail ? first_word(point.id.substr(sizeof(uint64_t))) : 0};
}

const ElementBlock& first_leaf(const void* node, unsigned height) {
  for (; height > 0; --height) node = static_cast<const ElementBranch*>(node)->at[0];
  return *static_cast<const ElementBlock*>(node);
}

// The same as left < right. Most ids have one or two words, for which memcmp() is slow.
inline bool sorts_before(std::string_view left, std::string_view right) {
  constexpr size_t kWord = sizeof(uint64_t);
  const size_t common = std::min(left.size(), right.size());
  if (common < kWord || common > 4 * kWord) return left < right;
  for (size_t at = 0;; at = std::min(at + kWord, common - kWord)) {
    const auto of_left = object::get_big_endian<uint64_t>(&left[at]);
    const auto of_right = object::get_big_endian<uint64_t>(&right[at]);
    if (of_left != of_right) return of_left < of_right;
    if (at + kWord == common) return left.size() < right.size();
  }
}

// Returns the first index in [begin, end) that is not `is_lower`, or `end`. Queues and streams are
// used at their ends, so those are tried first.
template <class Index, class IsLower>
Index search_from_ends(Index begin, Index end, const IsLower& is_lower) {
  if (begin == end || is_lower(end - 1)) return end;
  --end;
  for (Index probe = begin; begin < end; probe = (begin + end) / 2) {
    if (is_lower(probe)) {
      begin = probe + 1;
    } else {
      end = probe;
    }
  }
  return end;
}

// Returns the index of the leaf's first ordered id that is not less than `id`.
size_t lower_bound(const ElementBlock& leaf, std::string_view id) {
  // The ids of an array are usually consecutive words, which saves the cache misses of a search.
  if (id.size() == sizeof(uint64_t) && leaf.size() != 0) {
    const uint64_t distance = first_word(id) - first_word(leaf.id(0));
    if (distance < leaf.size() && leaf.id(distance) == id) return distance;
  }
  return search_from_ends<size_t>(0, leaf.size(), [&](size_t index) {
    const std::string_view here = leaf.id(index);
    return is_ordered(here) && sorts_before(here, id);
  });
}

// An ordered element that is added at either end of a full leaf starts a new leaf instead of
// splitting it, so a growing list has full leaves.
bool begins_leaf(const ElementPlace& place, const ElementView& element) {
  constexpr size_t kNumbersBytes = 24;  // the usual maximum overhead beyond id and payload
  const ElementBlock* const leaf = place.leaf;
  if (leaf == nullptr || !is_ordered(element.id)) return false;
  const size_t bytes = element.id.size() + element.state.payload.size() + kNumbersBytes;
  return leaf->bytes() + bytes > ElementBlock::kBytesMax && is_ordered(leaf->id(0)) &&
         (place.index == 0 || place.index == leaf->size());
}

}  // namespace

ElementTree::~ElementTree() {
  if (root_ != nullptr) destroy_below(root_, height_);
}

void ElementTree::destroy_below(void* node, unsigned height) {
  if (height == 0) return ElementBlock::destroy(static_cast<ElementBlock*>(node));
  auto* const branch = static_cast<ElementBranch*>(node);
  for (unsigned i = 0; i < branch->size; ++i) destroy_below(branch->at[i], height - 1);
  delete branch;
}

uint64_t ElementTree::number_of(std::string_view id) const {
  if (!is_ordered(id)) return (XXH3_64bits(id.data(), id.size()) & context_->hash_mask) | kHashed;
  return first_word(id);
}

// `height` is the branch's height. Children that begin with the same prefix are compared by their
// first ids.
unsigned ElementTree::child_for(const ElementBranch& branch, unsigned height,
                                const ElementOrder& point) const {
  const unsigned last = branch.child_for(point.number);
  if (last == 0 || branch.low[last] != point.number) return last;
  const uint64_t tail = prefix_of(point).tail;
  const auto begins_before = [&](unsigned child) {
    if (branch.low[child] != point.number) return true;
    if (branch.low_tails[child] != tail) return branch.low_tails[child] < tail;
    const ElementBlock& leaf = first_leaf(branch.at[child], height - 1);
    if (!is_ordered(point.id)) return first_of(leaf) <= point;
    const std::string_view first = leaf.id(0);
    return is_ordered(first) && !sorts_before(point.id, first);
  };
  return search_from_ends(1U, last + 1, begins_before) - 1;
}

// Returns the first place in the leaf where `point` belongs. The leaf may be cold.
ElementPlace ElementTree::leaf_of(const ElementOrder& point) const {
  ElementPlace place;
  place.number = point.number;
  place.loads = loads_;
  void* node = root_;
  for (unsigned height = height_; height > 0; --height) {
    auto* const branch = static_cast<ElementBranch*>(node);
    place.path.push_back({branch, child_for(*branch, height, point)});
    node = branch->at[place.path.back().child];
  }
  place.leaf = static_cast<ElementBlock*>(node);
  return place;
}

// Recomputes the path of a place after a cold leaf was loaded. Loading does not move the leaves
// that are already in memory.
ElementPlace ElementTree::with_current_path(const ElementPlace& place) const {
  ElementPlace now = place;
  now.path = leaf_of(order_of(place.leaf->id(0))).path;
  now.loads = loads_;
  return now;
}

ElementPlace ElementTree::place_of(std::string_view id) const {
  ElementPlace place = leaf_of(order_of(id));
  if (place.leaf == nullptr) return place;
  if (place.leaf->is_cold()) [[unlikely]] {
    context_->cold_leaves->load(cold_leaf_of(*place.leaf));
    place = leaf_of(order_of(id));
  }
  if (is_ordered(id)) {
    place.index = lower_bound(*place.leaf, id);
    place.found = place.index < place.leaf->size() && place.leaf->id(place.index) == id;
  } else {
    place.index = place.leaf->find(id, tag_of(place.number));
    place.found = place.index < place.leaf->size();
  }
  return place;
}

std::optional<ElementTree::Search> ElementTree::search_for(std::string_view id) const {
  if (height_ == 0 || is_ordered(id)) return std::nullopt;
  const uint64_t number = number_of(id);
  const auto* branch = static_cast<const ElementBranch*>(root_);
  for (unsigned height = height_; height > 1; --height) {
    branch = static_cast<const ElementBranch*>(branch->at[branch->child_for(number)]);
  }
  return Search{branch, number, tag_of(number)};
}

// The leaf may be cold.
ElementPlace ElementTree::leaf_of_rank(size_t rank) const {
  QUORATE_ASSERT(rank < size_);
  ElementPlace place;
  place.loads = loads_;
  void* node = root_;
  for (unsigned height = height_; height > 0; --height) {
    auto* const branch = static_cast<ElementBranch*>(node);
    unsigned child = 0;
    while (rank >= branch->elements[child]) rank -= branch->elements[child++];
    place.path.push_back({branch, child});
    node = branch->at[child];
  }
  place.leaf = static_cast<ElementBlock*>(node);
  place.index = rank;
  return place;
}

ElementPlace ElementTree::place_at(size_t rank) const {
  ElementPlace place = leaf_of_rank(rank);
  if (place.leaf->is_cold()) [[unlikely]] {
    context_->cold_leaves->load(cold_leaf_of(*place.leaf));
    place = leaf_of_rank(rank);
  }
  return place;
}

ElementTree::Leaf ElementTree::leaf_at(size_t rank) const {
  const ElementPlace place = leaf_of_rank(rank);
  const ElementBlock& leaf = *place.leaf;
  const size_t begin = rank - place.index;
  return {&leaf, begin, begin + (leaf.is_cold() ? cold_leaf_of(leaf).sum.count : leaf.size())};
}

size_t ElementTree::rank_of(const ElementPlace& place) const {
  if (place.leaf != nullptr && place.loads != loads_) [[unlikely]]
    return rank_of(with_current_path(place));
  size_t rank = place.index;
  for (const auto& [branch, child] : place.path) {
    for (unsigned i = 0; i < child; ++i) rank += branch->elements[i];
  }
  return rank;
}

bool ElementTree::move(ElementPlace& place, Way way) const {
  const bool on = way == Way::forward;
  if (on ? ++place.index < place.leaf->size() : place.index-- > 0) return true;
  if (place.loads != loads_) [[unlikely]]
    place = with_current_path(place);
  size_t level = place.path.size();
  const auto is_last = [&](const ElementPlace::Step& step) {
    return on ? step.child + 1 == step.branch->size : step.child == 0;
  };
  while (level > 0 && is_last(place.path[level - 1])) --level;
  if (level == 0) return false;
  ElementPlace::Step& pivot = place.path[level - 1];
  pivot.child = on ? pivot.child + 1 : pivot.child - 1;
  void* node = pivot.branch->at[pivot.child];
  for (; level < place.path.size(); ++level) {
    auto* const branch = static_cast<ElementBranch*>(node);
    place.path[level] = {branch, on ? 0 : branch->size - 1};
    node = branch->at[place.path[level].child];
  }
  place.leaf = static_cast<ElementBlock*>(node);
  const bool cold = place.leaf->is_cold();
  place.index = on ? 0 : (cold ? cold_leaf_of(*place.leaf).sum.count : place.leaf->size()) - 1;
  if (cold) place = place_at(rank_of(place));
  return true;
}

ElementSum ElementTree::sum_of(const ElementView& element) const {
  const bool is_rank = element.state.dot.n == 0;  // Collection::ranks()
  return {1, is_rank ? 0 : versions_digest(element.state, context_->actors)};
}

ElementSum ElementTree::sum_below(const void* node, unsigned height) const {
  if (height > 0) {
    const auto& branch = *static_cast<const ElementBranch*>(node);
    return branch.sum_before(branch.size);
  }
  const auto& leaf = *static_cast<const ElementBlock*>(node);
  if (leaf.is_cold()) return cold_leaf_of(leaf).sum;
  ElementSum sum;
  for (size_t i = 0; i < leaf.size(); ++i) sum = sum + sum_of(leaf.at(i));
  return sum;
}

ElementSum ElementTree::sum_before(const ElementOrder& point) const {
  const ElementPlace place = leaf_of(point);
  ElementSum sum;
  if (place.leaf == nullptr) return sum;
  for (const auto& [branch, child] : place.path) sum = sum + branch->sum_before(child);
  if (place.leaf->is_cold()) {
    const ColdLeaf cold = cold_leaf_of(*place.leaf);
    if (point <= order_of(cold.from)) return sum;
    if (point >= order_of(cold.until)) return sum + cold.sum;
  }
  visit_leaf(*place.leaf, Way::forward, [&](const ElementBlock& block) {
    for (size_t i = 0; i < block.size(); ++i) {
      if (order_of(block.id(i)) < point) sum = sum + sum_of(block.at(i));
    }
    return true;
  });
  return sum;
}

void ElementTree::add_along(const Path& path, const ElementSum& sum) {
  size_ += static_cast<uint32_t>(sum.count);
  for (const auto& [branch, child] : path) branch->add(child, sum);
}

void ElementTree::shift_dots(uint64_t by) {
  for (size_t rank = 0; rank < size_;) {
    const ElementPlace place = leaf_of_rank(rank);
    const ElementSum before = sum_below(place.leaf, 0);
    place.leaf->shift_dots(by);
    add_along(place.path, sum_below(place.leaf, 0) - before);
    rank += before.count;
  }
}

void ElementTree::append(ElementBlock*& block, const ElementView& element, uint64_t number) {
  if (block != nullptr) memory_bytes_ -= block->memory_bytes();
  block = ElementBlock::append(block, element, tag_of(number));
  memory_bytes_ += block->memory_bytes();
}

void ElementTree::destroy(ElementBlock* block) {
  memory_bytes_ -= block->memory_bytes();
  ElementBlock::destroy(block);
}

void ElementTree::add_leaf(ElementBlock* leaf, uint64_t low, uint64_t highest) {
  const auto last_id = [this] {
    const ElementBlock& last = *leaf_at(size_ - 1).block;
    return last.id(last.size() - 1);
  };
  const bool behind =
      size_ == 0 || low > highest || (low == highest && low < kHashed && last_id() < leaf->id(0));
  if (!behind) {
    // The leaf is out of order: it was saved with different id numbers, or by a release that could
    // store an element twice.
    for (size_t i = 0; i < leaf->size(); ++i) {
      const ElementView element = leaf->at(i);
      const ElementPlace place = place_of(element.id);
      const bool newer = place.found && place.element().state.hlc > element.state.hlc;
      if (!newer) put(place, element);
    }
    return destroy(leaf);
  }
  insert_leaf_after(size_ == 0 ? Path() : leaf_of_rank(size_ - 1).path, leaf, {low, leaf->id(0)});
}

// Inserts `leaf` after the leaf at which `path` ends.
void ElementTree::insert_leaf_after(const Path& path, ElementBlock* leaf, const ElementOrder& low) {
  if (root_ == nullptr && !leaf->is_cold()) {  // a small collection needs no digest
    root_ = leaf;
    size_ = static_cast<uint32_t>(leaf->size());
    return;
  }
  const ElementSum sum = sum_below(leaf, 0);
  add_along(path, sum);
  if (root_ != nullptr) return insert_after(path, {prefix_of(low), sum, leaf});
  root_ = leaf;
}

void ElementTree::relink(const Path& path, ElementBlock* leaf) {
  (path.empty() ? root_ : path.back().branch->at[path.back().child]) = leaf;
}

void ElementTree::put(ElementPlace place, const ElementView& element) {
  if (place.leaf != nullptr && place.loads != loads_) [[unlikely]]
    place = with_current_path(place);
  if (place.path.empty()) {
    size_ += place.found ? 0 : 1;
  } else {
    add_along(place.path, sum_of(element) - (place.found ? sum_of(place.element()) : ElementSum{}));
  }
  if (place.found) {
    // An oversized block is freed rather than reused, to release its memory.
    const bool is_oversized =
        place.leaf->size() == 1 && place.leaf->memory_bytes() > 2 * ElementBlock::kBytesMax;
    if (!is_oversized && place.leaf->overwrite(place.index, element)) return;
    place.leaf->erase(place.index);
    if (is_oversized) destroy(std::exchange(place.leaf, nullptr));
  } else {
    // Nothing may be appended after an element that is larger than a block. A loaded leaf with many
    // elements may also be oversized, because the differences were encoded against a newer first
    // element when it was saved.
    const bool alone = place.leaf != nullptr && place.leaf->size() == 1 &&
                       place.leaf->bytes() > ElementBlock::kBytesMax;
    if (alone || begins_leaf(place, element)) return put_beside(place, element);
  }
  append(place.leaf, element, place.number);
  relink(place.path, place.leaf);
  if (place.leaf->bytes() > ElementBlock::kBytesMax) {
    if (place.leaf->size() > 1) split(place);
    return;
  }
  // A small collection keeps its insertion order, as in Redis.
  const bool has_place = is_ordered(element.id) || (place.found && height_ == 0);
  if (has_place && place.index + 1 < place.leaf->size()) place.leaf->move_last_to(place.index);
}

// Puts the element into a new leaf. REQUIRES: it sorts before or after all elements of place.leaf.
void ElementTree::put_beside(const ElementPlace& place, const ElementView& element) {
  const ElementOrder of_leaf = order_of(place.leaf->id(0)), of_element{place.number, element.id};
  // More elements will follow at the end of a long list, so the leaf is allocated at full size.
  const bool is_growing_list = height_ > 1 && is_ordered(element.id) && place.leaf->size() > 1;
  ElementBlock* fresh = is_growing_list ? ElementBlock::make_full_size() : nullptr;
  if (is_growing_list) memory_bytes_ += fresh->memory_bytes();
  append(fresh, element, place.number);
  if (of_element > of_leaf)
    return insert_after(place.path, {prefix_of(of_element), sum_of(element), fresh});
  relink(place.path, fresh);
  insert_after(place.path, {prefix_of(of_leaf), sum_below(place.leaf, 0), place.leaf});
}

ElementTree::Order ElementTree::sorted(const ElementBlock& leaf) const {
  Order order;
  for (uint32_t i = 0; i < leaf.size(); ++i) order.emplace_back(number_of(leaf.id(i)), i);
  std::ranges::sort(order, [&](const auto& a, const auto& b) {
    return a.first != b.first ? a.first < b.first : leaf.id(a.second) < leaf.id(b.second);
  });
  return order;
}

ElementOrder ElementTree::first_of(const ElementBlock& leaf) const {
  ElementOrder first = order_of(leaf.id(0));
  for (size_t i = 1; i < leaf.size() && first.number >= kHashed; ++i) {
    first = std::min(first, order_of(leaf.id(i)));
  }
  return first;
}

// Returns how many elements stay in an oversized leaf when it is split. They make up half of its
// bytes, so that full blocks are not all split at the same time.
size_t ElementTree::cut_of(const ElementBlock& whole, const Order& order) {
  size_t cut = 0;
  for (size_t bytes = 0; cut < order.size() && bytes < whole.bytes() / 2; ++cut) {
    bytes += whole.element_bytes(order[cut].second);
  }
  return std::clamp<size_t>(cut, 1, order.size() - 1);
}

void ElementTree::split(const ElementPlace& place) {
  const Order order = sorted(*place.leaf);
  split_at(place, order, cut_of(*place.leaf, order));
}

void ElementTree::split_at(const ElementPlace& place, const Order& order, size_t cut) {
  ElementBlock* const whole = place.leaf;
  ElementBlock* halves[2] = {nullptr, nullptr};
  for (size_t i = 0; i < order.size(); ++i) {
    append(halves[i < cut ? 0 : 1], whole->at(order[i].second), order[i].first);
  }
  destroy(whole);
  relink(place.path, halves[0]);
  const IdPrefix low = prefix_of({order[cut].first, halves[1]->id(0)});
  insert_after(place.path, {low, sum_below(halves[1], 0), halves[1]});
  // With an element larger than a block a half may still be too large.
  for (const ElementBlock* const half : halves) {
    if (half->bytes() <= ElementBlock::kBytesMax || half->size() == 1) continue;
    split(leaf_of(order_of(half->id(0))));
  }
}

// Inserts `child` after the node at which `path` ends, whose sum still includes the child's
// elements.
void ElementTree::insert_after(Path path, ElementBranch::Child child) {
  if (path.empty()) {
    auto* const root = new ElementBranch;
    memory_bytes_ += kBranchBytes;
    root->insert(0, {{}, sum_below(root_, height_), root_});
    root->insert(1, child);
    root_ = root;
    ++height_;
    return;
  }
  auto [branch, at] = path.back();
  path.pop_back();
  branch->add(at, ElementSum{} - child.sum);
  if (branch->size < ElementBranch::kChildrenMax) return branch->insert(at + 1, child);
  constexpr unsigned kHalf = ElementBranch::kChildrenMax / 2;
  auto* const right = new ElementBranch;
  memory_bytes_ += kBranchBytes;
  branch->split(kHalf, *right);
  if (at < kHalf) {
    branch->insert(at + 1, child);
  } else {
    right->insert(at + 1 - kHalf, child);
  }
  insert_after(path, {right->low_of(0), right->sum_before(right->size), right});
}

void ElementTree::erase(const ElementPlace& place, size_t count) {
  if (place.loads != loads_) [[unlikely]]
    return erase(with_current_path(place), count);
  ElementSum erased{count, 0};
  for (size_t i = 0; i < count && !place.path.empty(); ++i) {
    erased.digest += sum_of(place.leaf->at(place.index + i)).digest;
  }
  add_along(place.path, ElementSum{} - erased);
  place.leaf->erase(place.index, count);
  if (place.leaf->size() == 0) {
    destroy(place.leaf);
    remove_child(place.path);
  } else if (place.leaf->bytes() < kSmallBytes && !place.path.empty()) {
    merge_small(place);
  }
}

// Unlinks the node at which `path` ends. The caller has already destroyed it.
void ElementTree::remove_child(Path path) {
  if (path.empty()) {
    root_ = nullptr;
    height_ = 0;
    return;
  }
  const auto [branch, at] = path.back();
  path.pop_back();
  branch->erase(at);
  if (branch->size == 0) {
    delete branch;
    memory_bytes_ -= kBranchBytes;
    return remove_child(path);
  }
  while (height_ > 0 && static_cast<ElementBranch*>(root_)->size == 1) {
    auto* const root = static_cast<ElementBranch*>(root_);
    root_ = root->at[0];
    delete root;
    memory_bytes_ -= kBranchBytes;
    --height_;
  }
}

void ElementTree::merge_small(const ElementPlace& place) {
  const auto [branch, at] = place.path.back();
  if (branch->size == 1) return;
  const unsigned left = at + 1 < branch->size ? at : at - 1;
  auto* merged = static_cast<ElementBlock*>(branch->at[left]);
  auto* const source = static_cast<ElementBlock*>(branch->at[left + 1]);
  if (merged->is_cold() || source->is_cold()) return;
  if (merged->bytes() + source->bytes() > kMergedBytesMax) return;
  for (size_t i = 0; i < source->size(); ++i) {
    const ElementView element = source->at(i);
    append(merged, element, number_of(element.id));
  }
  branch->at[left] = merged;
  branch->add(left, branch->sum_of(left + 1));
  destroy(source);
  Path path = place.path;
  path.back().child = left + 1;
  remove_child(path);
}

// ---- cold leaves

// The block has one placeholder element. Its id is `from`, its dot and HLC store the sum, and its
// payload stores the directory pointer and `until`.
ElementBlock* ElementTree::make_cold_block(const ColdLeaf& leaf) {
  std::string payload(sizeof(void*), '\0');
  std::memcpy(payload.data(), static_cast<const void*>(&leaf.directory), sizeof(void*));
  payload += leaf.until;
  const object::Dot count{ElementBlock::kColdActor, leaf.sum.count};
  ElementBlock* block = nullptr;
  append(block, {leaf.from, {Form::raw, count, leaf.sum.digest, 0, payload}}, 0);
  return block;
}

ColdLeaf ElementTree::cold_leaf_of(const ElementBlock& block) {
  const auto [from, state] = block.at(0);
  ColdLeaf leaf{from, state.payload.substr(sizeof(void*)), {state.dot.n, state.hlc}};
  std::memcpy(static_cast<void*>(&leaf.directory), state.payload.data(), sizeof(void*));
  return leaf;
}

void ElementTree::add_cold_leaf(const ColdLeaf& leaf, uint64_t& highest) {
  highest = number_of(leaf.from);
  const Path last = size_ == 0 ? Path() : leaf_of_rank(size_ - 1).path;
  insert_leaf_after(last, make_cold_block(leaf), order_of(leaf.from));
}

// Makes the element of this rank the first of a leaf, and routes ids from `low` on to that leaf.
void ElementTree::begin_leaf_at(size_t rank, std::string_view low) {
  ElementPlace place = leaf_of_rank(rank);
  if (place.index != 0) {
    split_at(place, sorted(*place.leaf), place.index);
    place = leaf_of_rank(rank);
  }
  for (const auto& [branch, child] : place.path | std::views::reverse) {
    branch->set_low(child, prefix_of(order_of(low)));
    if (child != 0) return;
  }
}

void ElementTree::make_cold(const ColdLeaf& leaf) {
  const size_t begin = sum_before(order_of(leaf.from)).count;
  QUORATE_ASSERT(begin != 0 && begin + leaf.sum.count < size_);
  begin_leaf_at(begin, leaf.from);
  begin_leaf_at(begin + leaf.sum.count, leaf.until);
  for (size_t left = leaf.sum.count; left > 0;) {
    const ElementPlace place = leaf_of_rank(begin + left - 1);
    QUORATE_ASSERT(!place.path.empty());  // Other leaves precede and follow it.
    left -= place.leaf->size();
    const auto& [branch, child] = place.path.back();
    add_along(place.path, (left == 0 ? leaf.sum : ElementSum{}) - branch->sum_of(child));
    destroy(place.leaf);
    if (left == 0) {
      relink(place.path, make_cold_block(leaf));
    } else {
      remove_child(place.path);
    }
  }
  // The branch above the next leaf may have lost its first children.
  begin_leaf_at(begin + leaf.sum.count, leaf.until);
}

void ElementTree::make_resident(std::string_view from, std::vector<OwnedBlock> blocks) {
  const ElementPlace cold = leaf_of(order_of(from));
  QUORATE_ASSERT(cold.leaf->is_cold() && !blocks.empty());
  size_t end = rank_of(cold);
  for (OwnedBlock& block : blocks) {
    const bool first = &block == &blocks.front();
    ElementBlock* const leaf = block.release();
    memory_bytes_ += leaf->memory_bytes();
    if (first) {
      add_along(cold.path, sum_below(leaf, 0) - sum_below(cold.leaf, 0));
      relink(cold.path, leaf);
    } else {
      insert_leaf_after(leaf_of_rank(end - 1).path, leaf, order_of(leaf->id(0)));
    }
    end += leaf->size();
  }
  destroy(cold.leaf);
  ++loads_;
}

}  // namespace quorate::storage
