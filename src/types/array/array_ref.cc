#include "types/array/array_ref.h"

#include <cstddef>
#include <cstdint>
#include <string>

namespace quorate::redis {

uint64_t ArrayRef::length() const {
  if (!exists()) return 0;
  const size_t end = tree().rank_of(tree().place_of("A\2"));
  const storage::ElementView last = tree().at(end - 1);
  return ArrayId::is_of_index(last.id) ? ArrayId::index_in(name_of(last)) + 1 : 0;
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
    clear();
  } else {
    space_.remove_element(key_, id.view());
  }
  return 1;
}

size_t ArrayRef::erase(ArraySpan span) {
  const Ranks ranks = ranks_of(span);
  if (ranks.count == 0) return 0;
  if (ranks.count == count()) {
    clear();
  } else {
    space_.remove_run(key_, ranks.first, ranks.count);
  }
  return ranks.count;
}

ArrayRef::Ranks ArrayRef::ranks_of(ArraySpan span) const {
  if (!exists()) return {};
  const size_t first = tree().rank_of(tree().place_of(ArrayId(span.low()).view()));
  const size_t end = tree().rank_of(tree().place_of(ArrayId(span.high() + 1).view()));
  return {first, end - first};
}

}  // namespace quorate::redis
