// AclLog keeps the recent ACL denials of the whole process (ACL LOG). Shard 0 owns it.
//
// An event that repeats one from the last minute increments that entry's count.
//
// Thread: shard 0's. Times are Unix milliseconds. Source: Redis 7.2 acl.c.
#pragma once

#include <cstdint>
#include <deque>
#include <string>
#include <string_view>

namespace quorate::redis {

struct AclEvent {
  std::string reason = {};   // "database", "command", "key", "channel", "auth", "tls-cert"
  std::string context = {};  // "toplevel", "multi", "lua"
  std::string object = {};   // the command, database, key or channel that was denied
  std::string user = {};
  std::string client = {};  // as in CLIENT LIST
};

class AclLog {
 public:
  struct Entry {
    AclEvent event;
    uint64_t id = 0, count = 1;
    uint64_t created_ms = 0, updated_ms = 0;
  };
  using Entries = std::deque<Entry>;  // newest entry first

  void add(AclEvent event, uint64_t now_ms, uint64_t entries_max);
  void clear() { entries_.clear(); }
  const Entries& entries() const { return entries_; }

 private:
  Entries entries_;
  uint64_t next_id_ = 0;
};

}  // namespace quorate::redis
