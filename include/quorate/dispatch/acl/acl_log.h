// AclLog: what ACL has denied lately (ACL LOG), in the whole process: shard 0 keeps it.
//
// An event that has just happened before is counted there. Thread: the shard's. Times: Unix ms.
// Source: Redis 7.2 acl.c.
#pragma once

#include <cstdint>
#include <deque>
#include <string>
#include <string_view>

namespace quorate::redis {

class ShardEngine;

struct AclEvent {
  std::string reason = {};   // "command", "key", "channel", "auth", "tls-cert"
  std::string context = {};  // "toplevel", "multi", "lua"
  std::string object = {};   // what it was about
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
  using Entries = std::deque<Entry>;  // the latest first

  void add(AclEvent event, uint64_t now_ms, uint64_t entries_max);
  void clear() { entries_.clear(); }
  const Entries& entries() const { return entries_; }

 private:
  Entries entries_;
  uint64_t next_id_ = 0;
};

// From any shard.
void log_acl_event(ShardEngine& engine, AclEvent event);

}  // namespace quorate::redis
