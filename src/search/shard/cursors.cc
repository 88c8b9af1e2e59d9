#include "search/shard/cursors.h"

#include <algorithm>
#include <utility>

#include "search/base/refusal.h"

namespace quorate::redis::search {

Cursor parse_cursor_options(ArgumentReader& in) {
  Cursor cursor;
  for (;;) {
    if (in.skip("COUNT")) {
      cursor.rows_per_read = in.count("COUNT", 1);
    } else if (in.skip("MAXIDLE")) {
      cursor.idle_ms = std::min(in.count("MAXIDLE", 1), kCursorIdleMaxMs);
    } else {
      return cursor;
    }
  }
}

uint64_t Cursors::open(Cursor cursor) {
  constexpr uint64_t kIdEnd = uint64_t{1} << 53;  // JavaScript and Lua keep such numbers exactly.
  const auto is_of_index = [&](const auto& each) {
    return each.second.cursor.index == cursor.index;
  };
  const auto of_index = static_cast<size_t>(std::ranges::count_if(open_, is_of_index));
  if (of_index == kCursorsPerIndexMax || bytes_ + cursor.bytes > kCursorBytesMax) {
    throw Refusal("Too many cursors allocated for index");
  }
  uint64_t id = 0;
  while (id == 0 || open_.contains(id)) id = env_.random().below(kIdEnd);
  bytes_ += cursor.bytes;
  const uint64_t user = cursor.user;
  open_.emplace(id, Open{std::move(cursor)});
  use(id, user);
  return id;
}

Cursor* Cursors::use(uint64_t id, uint64_t user) {
  const auto found = open_.find(id);
  if (found == open_.end() || found->second.cursor.user != user) return nullptr;
  Open& own = found->second;
  own.idle_timer = env_.loop().start_timer(own.cursor.idle_ms * 1000, 0, [this, id] { close(id); });
  return &own.cursor;
}

void Cursors::close(uint64_t id) {
  const auto found = open_.find(id);
  if (found == open_.end()) return;
  bytes_ -= found->second.cursor.bytes;
  open_.erase(found);
}

void Cursors::close_if(const std::function<bool(const Cursor&)>& is_obsolete) {
  for (auto at = open_.begin(); at != open_.end();) {
    const auto& [id, open] = *at++;
    if (is_obsolete(open.cursor)) close(id);
  }
}

}  // namespace quorate::redis::search
