#include "types/top_k/top_k_ref.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstring>
#include <utility>

#include "quorate/object/murmur.h"

namespace quorate::redis {
namespace {

TopCell cell_at(const char* stored) {
  TopCell cell;
  std::memcpy(&cell, stored, sizeof cell);
  return cell;
}

uint32_t saturated_count(uint64_t count) {
  return static_cast<uint32_t>(std::min<uint64_t>(count, UINT32_MAX));
}

// Each of `amount` occurrences decrements the count of another item with the probability
// decay^count, and the one that reaches zero takes the cell. The number of occurrences before the
// next decrement is drawn from the geometric distribution, so that a large amount is cheap.
TopCell counted_cell(TopCell cell, uint32_t fingerprint, uint32_t amount, double decay,
                     runtime::Random& random) {
  if (cell.count == 0 || cell.fingerprint == fingerprint)
    return {fingerprint, saturated_count(uint64_t{cell.count} + amount)};
  if (decay == 1) {
    return amount < cell.count ? TopCell{cell.fingerprint, cell.count - amount}
                               : TopCell{fingerprint, amount - cell.count + 1};
  }
  for (; amount > 0; --amount) {
    const double probability = std::pow(decay, cell.count);
    if (probability == 0) break;
    const double uniform = static_cast<double>((random.next() >> 11) + 1) * 0x1p-53;
    const double failures = std::log(uniform) / std::log1p(-probability);
    if (failures >= amount) break;
    amount -= static_cast<uint32_t>(failures);
    if (--cell.count == 0) return {fingerprint, amount};
  }
  return cell;
}

}  // namespace

TopKRef::TopKRef(coordinator::KeySpace& space, const coordinator::KeyRef& key)
    : parts_(space, key, kType) {
  std::string scratch;
  const std::string_view root = parts_.part({}, scratch).value_or("");
  object::ByteReader in(root);
  const TopKShape shape{in.fixed64(), in.fixed64(), in.fixed64(),
                        std::bit_cast<double>(in.fixed64())};
  if (!shape.is_valid()) return;
  root_ = root;
  shape_ = shape;
  parts_.visit_prefixed('w' + root_, [this](std::string_view id, std::string_view /*payload*/) {
    arrays_.try_emplace(std::string(id), parts_, 'p' + std::string(id));
  });
}

// The ID depends on the shape, because a sketch with another may be created concurrently.
SparseBytes& TopKRef::array_of(uint64_t writer) {
  const std::string id = sortable_name({}, object::key_hash(root_, writer));
  const auto [array, is_new] = arrays_.try_emplace(id, parts_, 'p' + id);
  if (is_new) parts_.put(('w' + root_).append(id), "1");
  return array->second;
}

size_t TopKRef::offset_of(std::string_view item, uint32_t row) const {
  return sizeof(TopCell) * (row * shape_.width + object::murmur32(item, row) % shape_.width);
}

void TopKRef::create(const TopKImage& image) {
  shape_ = image.shape;
  for (const uint64_t field :
       {shape_.k, shape_.width, shape_.depth, std::bit_cast<uint64_t>(shape_.decay)}) {
    object::ByteWriter(root_).fixed64(field);
  }
  parts_.reset(root_);
  if (!image.cells.empty()) array_of(0).assign(0, image.cells);
  for (size_t at = 0; at < image.list.size(); ++at) TopList::store(parts_, image.list[at], at);
}

// Where the arrays have counted different items in a cell, the higher count keeps it.
TopKImage TopKRef::image() {
  TopKImage image{shape_, std::string(shape_.bytes(), '\0'), list().entries()};
  for (auto& [id, array] : arrays_) {
    const std::string cells = array.copy(0, shape_.bytes());
    for (size_t offset = 0; offset < cells.size(); offset += sizeof(TopCell)) {
      const TopCell before = cell_at(&image.cells[offset]);
      TopCell cell = cell_at(&cells[offset]);
      if (cell.fingerprint == before.fingerprint)
        cell.count = saturated_count(uint64_t{cell.count} + before.count);
      if (cell.count > before.count) std::memcpy(&image.cells[offset], &cell, sizeof cell);
    }
  }
  return image;
}

TopList& TopKRef::list() {
  if (list_) return *list_;
  TopList::Recount recount;
  if (arrays_.size() > 1) recount = [this](std::string_view item) { return estimate(item); };
  return list_.emplace(parts_, shape_.k, std::move(recount));
}

uint32_t TopKRef::estimate(std::string_view item) {
  const uint32_t fingerprint = top_fingerprint(item);
  uint64_t sum = 0;
  for (auto& [id, array] : arrays_) {
    uint32_t most = 0;
    for (uint32_t row = 0; row < shape_.depth; ++row) {
      const TopCell cell = cell_at(array.read(offset_of(item, row)).data());
      if (cell.fingerprint == fingerprint) most = std::max(most, cell.count);
    }
    sum += most;
  }
  return saturated_count(sum);
}

std::optional<std::string> TopKRef::add(std::string_view item, uint32_t amount,
                                        runtime::Random& random) {
  if (own_array_ == nullptr) own_array_ = &array_of(counting_writer(parts_.space()));
  TopList& top = list();  // Loading may count items again, and must not see this increment.
  const uint32_t fingerprint = top_fingerprint(item);
  uint32_t most = 0;
  for (uint32_t row = 0; row < shape_.depth; ++row) {
    const size_t offset = offset_of(item, row);
    const TopCell before = cell_at(own_array_->read(offset).data());
    const TopCell cell = counted_cell(before, fingerprint, amount, shape_.decay, random);
    if (cell.fingerprint == fingerprint) most = std::max(most, cell.count);
    if (cell.count != before.count || (cell.count != 0 && cell.fingerprint != before.fingerprint))
      std::memcpy(own_array_->change(offset), &cell, sizeof cell);
  }
  return top.offer(item, arrays_.size() > 1 ? estimate(item) : most);
}

void TopKRef::flush() {
  if (own_array_ == nullptr) return;
  own_array_->flush();
  list().flush();
}

}  // namespace quorate::redis
