#include "quorate/storage/element_tree.h"

#include <cassert>
#include <cstring>
#include <numeric>
#include <utility>

#include "quorate/object/codec.h"
#include "quorate/object/key.h"

namespace quorate::storage {
namespace {

constexpr size_t kBranchBytes = sizeof(ElementBranch);
// A leaf with less is merged with a neighbour if both then have at most the other.
constexpr size_t kSmallBytes = ElementBlock::kBytesMax / 4;
constexpr size_t kMergedBytesMax = ElementBlock::kBytesMax * 3 / 4;

constexpr uint64_t kHashed = uint64_t{1} << 63;

uint16_t tag_of(uint64_t number) { return static_cast<uint16_t>(number); }

std::string_view first_id(const void* node, unsigned height) {
  for (; height > 0; --height) node = static_cast<const ElementBranch*>(node)->at[0];
  return static_cast<const ElementBlock*>(node)->id(0);
}

// `height`: of the branch. Where several children begin with the same number, ordered ids decide.
unsigned child_for(const ElementBranch& branch, unsigned height, uint64_t number,
                   std::string_view id) {
  unsigned child = branch.child_for(number);
  if (!is_ordered(id)) return child;
  const auto is_behind = [&](unsigned at) {
    const std::string_view first = first_id(branch.at[at], height - 1);
    return !is_ordered(first) || first > id;
  };
  while (child > 0 && branch.low[child] == number && is_behind(child)) --child;
  return child;
}

// Of the ordered ids in a leaf, the first that is not lower.
size_t lower_bound(const ElementBlock& leaf, std::string_view id) {
  size_t index = 0;
  for (size_t size = leaf.size(); size > 0;) {
    const size_t half = size / 2;
    const std::string_view here = leaf.id(index + half);
    const bool lower = is_ordered(here) && here < id;
    if (lower) index += half + 1;
    size = lower ? size - half - 1 : half;
  }
  return index;
}

// Ordered elements that come at an end of a full leaf begin another: a list leaves full ones
// behind.
bool begins_leaf(const ElementPlace& place, const ElementView& element) {
  constexpr size_t kNumbersBytes = 24;  // beside id and payload, nearly always
  const ElementBlock* const leaf = place.leaf;
  if (leaf == nullptr || !is_ordered(element.id)) return false;
  const size_t bytes = element.id.size() + element.state.payload.size() + kNumbersBytes;
  return leaf->bytes() + bytes > ElementBlock::kBytesMax && is_ordered(leaf->id(0)) &&
         (place.index == 0 || place.index == leaf->size());
}

uint64_t elements_of(const ElementBranch& branch) {
  return std::accumulate(branch.elements.begin(), branch.elements.begin() + branch.size,
                         uint64_t{0});
}

}  // namespace

void ElementBranch::insert(unsigned place, const Child& child) {
  const auto make_room = [&](auto& values) {
    std::copy_backward(values.begin() + place, values.begin() + size, values.begin() + size + 1);
  };
  make_room(low);
  make_room(elements);
  make_room(at);
  low[place] = child.low;
  elements[place] = child.elements;
  at[place] = child.at;
  ++size;
}

void ElementBranch::erase(unsigned place) {
  const auto close_up = [&](auto& values) {
    std::copy(values.begin() + place + 1, values.begin() + size, values.begin() + place);
  };
  close_up(low);
  close_up(elements);
  close_up(at);
  --size;
}

void ElementBranch::split(unsigned place, ElementBranch& to) {
  for (unsigned i = place; i < size; ++i) to.insert(to.size, {low[i], elements[i], at[i]});
  size = place;
}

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
  if (!is_ordered(id))
    return XXH3_64bits_withSeed(id.data(), id.size(), context_->hash_seed) | kHashed;
  std::array<char, sizeof(uint64_t)> first{};
  std::memcpy(first.data(), id.data(), std::min(id.size(), first.size()));
  return object::get_big_endian<uint64_t>(first.data());
}

// The first place of the leaf, of which nothing is read.
ElementPlace ElementTree::leaf_of(uint64_t number, std::string_view id) const {
  ElementPlace place;
  place.number = number;
  void* node = root_;
  for (unsigned height = height_; height > 0; --height) {
    auto* const branch = static_cast<ElementBranch*>(node);
    place.path.push_back({branch, child_for(*branch, height, number, id)});
    node = branch->at[place.path.back().child];
  }
  place.leaf = static_cast<ElementBlock*>(node);
  return place;
}

ElementPlace ElementTree::place_of(std::string_view id) const {
  ElementPlace place = leaf_of(number_of(id), id);
  if (place.leaf == nullptr) return place;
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

ElementPlace ElementTree::place_at(size_t rank) const {
  assert(rank < size_);
  ElementPlace place;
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

size_t ElementTree::rank_of(const ElementPlace& place) const {
  size_t rank = place.index;
  for (const auto& [branch, child] : place.path) {
    for (unsigned i = 0; i < child; ++i) rank += branch->elements[i];
  }
  return rank;
}

bool ElementTree::move(ElementPlace& place, Way way) const {
  const bool on = way == Way::on;
  if (on ? ++place.index < place.leaf->size() : place.index-- > 0) return true;
  size_t level = place.path.size();
  const auto is_last = [&](const ElementPlace::Step& step) {
    return on ? step.child + 1 == step.branch->size : step.child == 0;
  };
  while (level > 0 && is_last(place.path[level - 1])) --level;
  if (level == 0) return false;
  ElementPlace::Step& turn = place.path[level - 1];
  turn.child = on ? turn.child + 1 : turn.child - 1;
  void* node = turn.branch->at[turn.child];
  for (; level < place.path.size(); ++level) {
    auto* const branch = static_cast<ElementBranch*>(node);
    place.path[level] = {branch, on ? 0 : branch->size - 1};
    node = branch->at[place.path[level].child];
  }
  place.leaf = static_cast<ElementBlock*>(node);
  place.index = on ? 0 : place.leaf->size() - 1;
  return true;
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
  const bool behind = size_ == 0 || low > highest ||
                      (low == highest && low < kHashed && at(size_ - 1).id < leaf->id(0));
  if (!behind) {
    // Saved when numbers were others, or by a release that could have an element twice.
    for (size_t i = 0; i < leaf->size(); ++i) {
      const ElementView element = leaf->at(i);
      const ElementPlace place = place_of(element.id);
      const bool newer = place.found && place.element().state.hlc > element.state.hlc;
      if (!newer) put(place, element);
    }
    return destroy(leaf);
  }
  const size_t elements = leaf->size();
  ElementPlace last = leaf_of(UINT64_MAX, {});
  size_ += static_cast<uint32_t>(elements);
  if (root_ == nullptr) {
    root_ = leaf;
    return;
  }
  for (const auto& [branch, child] : last.path) branch->elements[child] += elements;
  add_behind(last.path, {low, elements, leaf});
}

void ElementTree::relink(const Path& path, ElementBlock* leaf) {
  (path.empty() ? root_ : path.back().branch->at[path.back().child]) = leaf;
}

void ElementTree::put(ElementPlace place, const ElementView& element) {
  if (place.found) {
    // Room that was needed once is given back.
    const bool much =
        place.leaf->size() == 1 && place.leaf->memory_bytes() > 2 * ElementBlock::kBytesMax;
    if (!much && place.leaf->overwrite(place.index, element)) return;
    place.leaf->erase(place.index);
    if (much) destroy(std::exchange(place.leaf, nullptr));
  } else {
    ++size_;
    for (const auto& [branch, child] : place.path) ++branch->elements[child];
    // Nothing may come behind an element that is larger than a block. A loaded leaf may be that
    // large with many: its first element was newer when it was saved.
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
  // A small collection is shown in the order in which its elements came, as in Redis.
  const bool has_place = is_ordered(element.id) || (place.found && height_ == 0);
  if (has_place && place.index + 1 < place.leaf->size()) place.leaf->move_last_to(place.index);
}

// In a leaf of its own. REQUIRES: it belongs before or behind all that the place's leaf has.
void ElementTree::put_beside(const ElementPlace& place, const ElementView& element) {
  const std::string_view its_id = place.leaf->id(0);
  const uint64_t its_number = number_of(its_id);
  const bool behind = place.number == its_number ? element.id > its_id : place.number > its_number;
  // More will follow at the end of a long list: its leaf need not grow step by step.
  const bool goes_on = height_ > 1 && is_ordered(element.id) && place.leaf->size() > 1;
  ElementBlock* fresh = goes_on ? ElementBlock::make_roomy() : nullptr;
  if (goes_on) memory_bytes_ += fresh->memory_bytes();
  append(fresh, element, place.number);
  if (behind) return add_behind(place.path, {place.number, 1, fresh});
  relink(place.path, fresh);
  add_behind(place.path, {its_number, place.leaf->size(), place.leaf});
}

// Its elements by their numbers, ordered ones by their ids.
ElementTree::Order ElementTree::order_of(const ElementBlock& leaf) const {
  Order order;
  for (uint32_t i = 0; i < leaf.size(); ++i) order.emplace_back(number_of(leaf.id(i)), i);
  std::ranges::sort(order, [&](const auto& a, const auto& b) {
    if (a.first != b.first) return a.first < b.first;
    return a.first < kHashed ? leaf.id(a.second) < leaf.id(b.second) : a.second < b.second;
  });
  return order;
}

bool ElementTree::is_before(std::string_view id, std::string_view other) const {
  const uint64_t number = number_of(id), others = number_of(other);
  return number < others || (number == others && number < kHashed && id < other);
}

// How many elements stay in a leaf that is too large: half of its bytes, so that full blocks are
// not split in step.
size_t ElementTree::cut_of(const ElementBlock& whole, const Order& order) {
  size_t cut = 0;
  for (size_t bytes = 0; cut < order.size() && bytes < whole.bytes() / 2; ++cut) {
    bytes += whole.element_bytes(order[cut].second);
  }
  return std::clamp<size_t>(cut, 1, order.size() - 1);
}

void ElementTree::split(const ElementPlace& place) {
  ElementBlock* const whole = place.leaf;
  const Order order = order_of(*whole);
  size_t cut = cut_of(*whole, order);
  const auto hashes_alike = [&](size_t at) {
    return order[at].first == order[at - 1].first && order[at].first >= kHashed;
  };
  while (cut < order.size() && hashes_alike(cut)) ++cut;
  if (cut == order.size()) return;
  ElementBlock* halves[2] = {nullptr, nullptr};
  for (size_t i = 0; i < order.size(); ++i) {
    append(halves[i < cut ? 0 : 1], whole->at(order[i].second), order[i].first);
  }
  destroy(whole);
  relink(place.path, halves[0]);
  add_behind(place.path, {order[cut].first, halves[1]->size(), halves[1]});
  // With an element larger than a block a half may still be too large.
  for (const ElementBlock* const half : halves) {
    if (half->bytes() <= ElementBlock::kBytesMax || half->size() == 1) continue;
    split(leaf_of(number_of(half->id(0)), half->id(0)));
  }
}

// The child takes its elements from the one in which the path ends.
void ElementTree::add_behind(Path path, ElementBranch::Child child) {
  if (path.empty()) {
    auto* const root = new ElementBranch;
    memory_bytes_ += kBranchBytes;
    root->insert(0, {0, size_ - child.elements, root_});
    root->insert(1, child);
    root_ = root;
    ++height_;
    return;
  }
  auto [branch, at] = path.back();
  path.pop_back();
  branch->elements[at] -= child.elements;
  if (branch->size < ElementBranch::kChildrenMax) return branch->insert(at + 1, child);
  constexpr unsigned kHalf = ElementBranch::kChildrenMax / 2;
  auto* const right = new ElementBranch;
  memory_bytes_ += kBranchBytes;
  branch->split(kHalf, *right);
  at < kHalf ? branch->insert(at + 1, child) : right->insert(at + 1 - kHalf, child);
  add_behind(path, {right->low[0], elements_of(*right), right});
}

void ElementTree::erase(const ElementPlace& place) {
  --size_;
  for (const auto& [branch, child] : place.path) --branch->elements[child];
  place.leaf->erase(place.index);
  if (place.leaf->size() == 0) {
    destroy(place.leaf);
    remove_child(place.path);
  } else if (place.leaf->bytes() < kSmallBytes && !place.path.empty()) {
    merge_small(place);
  }
}

// What the path ends in is gone.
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
  if (merged->bytes() + source->bytes() > kMergedBytesMax) return;
  for (size_t i = 0; i < source->size(); ++i) {
    const ElementView element = source->at(i);
    append(merged, element, number_of(element.id));
  }
  branch->at[left] = merged;
  branch->elements[left] += branch->elements[left + 1];
  destroy(source);
  Path path = place.path;
  path.back().child = left + 1;
  remove_child(path);
}

}  // namespace quorate::storage
