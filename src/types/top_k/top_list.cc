#include "types/top_k/top_list.h"

#include <algorithm>
#include <utility>

#include "quorate/object/murmur.h"
#include "quorate/object/wire.h"

namespace quorate::redis {

uint32_t top_fingerprint(std::string_view item) {
  constexpr uint32_t kSeed = 1919;
  return object::murmur32(item, kSeed);
}

TopList::TopList(CompositeRef& parts, size_t k, Recount recount)
    : parts_(&parts), recount_(std::move(recount)), heap_(k) {
  std::vector<Place> displaced;
  parts.visit_prefixed("i", [&](std::string_view item, std::string_view payload) {
    object::ByteReader in(payload);
    Place place{{std::string(item), static_cast<uint32_t>(in.varint())}, top_fingerprint(item)};
    const size_t at = in.varint();
    place.stored_at = at;
    (at < k && !heap_[at].entry.item ? heap_[at] : displaced.emplace_back()) = std::move(place);
  });
  if (displaced.empty() && !recount_) return;
  if (!displaced.empty()) {
    for (Place& place : heap_) refresh(place);
  }
  restore_order();
  for (Place& place : displaced) {
    refresh(place);
    if (!heap_[0].entry.item || place.entry.count > heap_[0].entry.count) {
      std::swap(place, heap_[0]);
      sift_down(0);
    }
    if (place.entry.item) expelled_.push_back(*std::move(place.entry.item));
  }
}

void TopList::store(CompositeRef& parts, const TopEntry& entry, size_t place) {
  if (!entry.item) return;
  parts.update('i' + *entry.item, [&](std::string_view /*before*/) {
    return wire::encode(std::pair(entry.count, place));
  });
}

std::optional<size_t> TopList::find(std::string_view item) const {
  const uint32_t fingerprint = top_fingerprint(item);
  for (size_t at = 0; at < heap_.size(); ++at) {
    if (heap_[at].fingerprint == fingerprint && heap_[at].entry.item == item) return at;
  }
  return std::nullopt;
}

bool TopList::refresh(Place& place) const {
  if (!recount_ || !place.entry.item) return false;
  const uint32_t count = recount_(*place.entry.item);
  if (count <= place.entry.count) return false;
  place.entry.count = count;
  place.stored_at.reset();
  return true;
}

void TopList::restore_order() {
  for (size_t at = heap_.size() / 2; at-- > 0;) {
    if (heap_[lesser_child(at)].entry.count < heap_[at].entry.count) sift_down(at);
  }
}

// The result is beyond the heap if the place has no child.
size_t TopList::lesser_child(size_t place) const {
  const size_t left = 2 * place + 1, right = left + 1;
  return right < heap_.size() && heap_[right].entry.count < heap_[left].entry.count ? right : left;
}

// The first step passes an equal count, and later steps do not.
void TopList::sift_down(size_t place) {
  const uint32_t count = heap_[place].entry.count;
  size_t child = lesser_child(place);
  if (child >= heap_.size() || heap_[child].entry.count > count) return;
  do {
    std::swap(heap_[place], heap_[child]);
    place = child;
    child = lesser_child(place);
  } while (child < heap_.size() && heap_[child].entry.count < count);
}

std::vector<TopEntry> TopList::entries() {
  if (recount_) {
    for (Place& place : heap_) refresh(place);
    restore_order();
  }
  std::vector<TopEntry> entries;
  entries.reserve(heap_.size());
  for (const Place& place : heap_) entries.push_back(place.entry);
  return entries;
}

std::optional<std::string> TopList::offer(std::string_view item, uint32_t count) {
  if (count < heap_[0].entry.count) return std::nullopt;
  if (const auto at = find(item)) {
    heap_[*at].entry.count = count;
    heap_[*at].stored_at.reset();
    sift_down(*at);
    return std::nullopt;
  }
  while (refresh(heap_[0])) sift_down(0);
  if (count < heap_[0].entry.count) return std::nullopt;
  Place entered{{std::string(item), count}, top_fingerprint(item)};
  auto expelled = std::exchange(heap_[0], std::move(entered)).entry.item;
  sift_down(0);
  if (expelled) expelled_.push_back(*expelled);
  return expelled;
}

void TopList::flush() {
  for (const std::string& item : std::exchange(expelled_, {})) parts_->remove('i' + item);
  parts_->update_together([this] {
    for (size_t at = 0; at < heap_.size(); ++at) {
      if (std::exchange(heap_[at].stored_at, at) != at) store(*parts_, heap_[at].entry, at);
    }
  });
}

}  // namespace quorate::redis
