#include "quorate/acl/acl_log.h"

#include <algorithm>
#include <utility>

namespace quorate::redis {

void AclLog::add(AclEvent event, uint64_t now_ms, uint64_t entries_max) {
  constexpr uint64_t kTogetherMs = 60'000;
  const auto same = std::ranges::find_if(entries_, [&](const Entry& entry) {
    const AclEvent& known = entry.event;
    return known.reason == event.reason && known.context == event.context &&
           known.object == event.object && known.user == event.user &&
           now_ms <= entry.updated_ms + kTogetherMs;
  });
  Entry entry{std::move(event), 0, 1, now_ms, now_ms};
  if (same == entries_.end()) {
    entry.id = next_id_++;
  } else {
    entry.id = same->id;
    entry.count += same->count;
    entry.created_ms = same->created_ms;
    entries_.erase(same);
  }
  entries_.push_front(std::move(entry));
  while (entries_.size() > entries_max) entries_.pop_back();
}

}  // namespace quorate::redis
