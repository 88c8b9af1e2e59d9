// MergeNotifier tells local clients about the changes of other regions: it wakes blocked clients,
// invalidates client-side caches, and publishes keyspace events. A change does not say which
// command has made it, so its event is derived from its effect. Thread: the shard's.
#pragma once

#include <string_view>

#include "quorate/engine/dispatch_env.h"

namespace quorate::redis {

class KeyEvents;

class MergeNotifier {
 public:
  MergeNotifier(DispatchEnv& env, KeyEvents& key_events) : env_(env), key_events_(key_events) {}

  // Call these just before and after a change is merged. The second is left out for a duplicate.
  void before(const object::Change& change, const object::Key& key);
  void after(const object::Change& change, const object::Key& key);
  void end_turn() { turn_ = {}; }

 private:
  struct KeyState {
    bool is_stored = false, exists = false;  // An expired key may still be stored.
    uint64_t expiry_ms = 0;
    size_t elements = 0;
    bool has_same_value = false;  // as the change
  };
  // What was reported in this turn, and need not be repeated for each element or slot.
  struct Turn {
    bool has_changes = false, has_flush = false;
    uint64_t key_id = 0;
    std::string_view event;
  };

  coordinator::KeyRef find(const object::Key& key) const;
  KeyState state_of(const coordinator::KeyRef& ref) const;
  void publish_events(const object::Change& change, const object::Key& key);

  DispatchEnv& env_;
  KeyEvents& key_events_;
  KeyState before_;
  Turn turn_;
};

}  // namespace quorate::redis
