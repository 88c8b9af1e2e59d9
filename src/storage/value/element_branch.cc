#include "quorate/storage/value/element_branch.h"

#include <algorithm>

namespace quorate::storage {

ElementSum ElementBranch::sum_before(unsigned child) const {
  ElementSum sum;
  for (unsigned i = 0; i < child; ++i) sum = sum + sum_of(i);
  return sum;
}

void ElementBranch::insert(unsigned place, const Child& child) {
  const auto make_room = [&](auto& values) {
    std::copy_backward(values.begin() + place, values.begin() + size, values.begin() + size + 1);
  };
  make_room(low);
  make_room(low_tails);
  make_room(elements);
  make_room(digests);
  make_room(at);
  set_low(place, child.low);
  elements[place] = static_cast<uint32_t>(child.sum.count);
  digests[place] = child.sum.digest;
  at[place] = child.at;
  ++size;
}

void ElementBranch::erase(unsigned place) {
  const auto close_up = [&](auto& values) {
    std::copy(values.begin() + place + 1, values.begin() + size, values.begin() + place);
  };
  close_up(low);
  close_up(low_tails);
  close_up(elements);
  close_up(digests);
  close_up(at);
  --size;
}

void ElementBranch::split(unsigned place, ElementBranch& to) {
  for (unsigned i = place; i < size; ++i) to.insert(to.size, {low_of(i), sum_of(i), at[i]});
  size = place;
}

}  // namespace quorate::storage
