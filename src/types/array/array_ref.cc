#include "types/array/array_ref.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace quorate::redis {

size_t ArrayRef::count(ArraySpan span) const {
  if (!exists()) return 0;
  if (!key_.entry->packed()) return rank_of(span.high() + 1) - rank_of(span.low());
  PackedElements elements;
  find_packed(span, elements);
  return elements.size();
}

uint64_t ArrayRef::length() const {
  if (!exists()) return 0;
  if (!key_.entry->packed()) {
    // The last element is usually a value, and a search by rank compares no ids.
    const std::string_view last = tree().at(tree().size() - 1).id;
    if (ArrayId::is_of_index(last)) return ArrayId::index_of(last) + 1;
  }
  uint64_t length = 0;
  visit({kArrayIndexMax, 0}, [&](uint64_t index, std::string_view /*value*/) {
    length = index + 1;
    return false;
  });
  return length;
}

uint64_t ArrayRef::cursor() const {
  const auto state = space_.element(key_, kArrayCursorId);
  std::string scratch;
  return state ? big_endian(space_.text(*state, scratch)) : 0;
}

void ArrayRef::set_cursor(uint64_t cursor) {
  if (cursor != 0) {
    std::string bytes;
    append_big_endian(bytes, cursor, sizeof(cursor));
    space_.put_element(key_, kArrayCursorId, bytes, 0);
  } else if (space_.element(key_, kArrayCursorId)) {
    space_.remove_element(key_, kArrayCursorId);
  } else {
    space_.notify(key_.key);
  }
}

size_t ArrayRef::erase(uint64_t index) {
  const ArrayId id(index);
  if (!space_.element(key_, id.view())) return 0;
  if (size() <= 2 && count() == 1) {
    space_.remove(key_);
  } else {
    space_.remove_element(key_, id.view());
  }
  return 1;
}

size_t ArrayRef::erase(ArraySpan span) {
  if (!exists()) return 0;
  const size_t first = rank_of(span.low());
  const size_t removed = rank_of(span.high() + 1) - first;
  if (removed == 0) return 0;
  if (removed + 1 >= size() && removed == count()) {
    space_.remove(key_);
  } else {
    space_.remove_run(key_, first, removed);
  }
  return removed;
}

void ArrayRef::find_packed(ArraySpan span, PackedElements& elements) const {
  space_.visit(key_, [&](const storage::ElementView& element) {
    if (ArrayId::is_of_index(element.id) && span.contains(ArrayId::index_of(element.id))) {
      elements.push_back(element);
    }
    return true;
  });
  if (span.descends()) std::ranges::reverse(elements);
}

}  // namespace quorate::redis
