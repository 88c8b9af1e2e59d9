// KeyEvents publishes keyspace notifications (notify-keyspace-events).
//
// The changes of a command are collected while it runs and published when it ends, under the event
// names that Redis uses for that command. In a cluster, an event is delivered only once its change
// has committed (turn_effects.h), and a subscriber on any node receives the events of all keys.
// While the directive is empty, this class does not listen for changes and costs nothing.
//
// Thread: the shard's. Source: Redis 7.2 notify.c.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/coordinator/values/key_space.h"
#include "quorate/engine/command_context.h"
#include "quorate/object/key.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::redis {

class ShardEnv;
class Subscriptions;
class TurnEffects;

class KeyEvents final : private coordinator::KeyListener {
 public:
  KeyEvents(ShardEnv& env, Subscriptions& subscriptions, TurnEffects& effects)
      : env_(env), subscriptions_(subscriptions), effects_(effects) {}

  // Sets the enabled event classes from the value of the directive.
  void apply(const std::string& classes);

  // Whether some enabled events depend on the state before a command, such as `new` and
  // `overwritten`. If so, commands must go through run().
  bool observes_commands() const { return observes_commands_; }
  void run(CommandContext& context);

  bool pending() const { return !changed_.empty(); }
  // Adds a second event for the key that the running command has just changed.
  void also(std::string_view event) {
    if (pending()) changed_.back().also = event;
  }
  // Names the event for the key that the running command has just changed.
  void set_event(std::string_view event) {
    if (pending()) changed_.back().event = event;
  }
  // Names a changed hash field for subkey notifications. FieldChanges cannot see a field that was
  // set and removed again. A command that calls this must do so for all fields that it changes.
  void add_field(std::string_view field) {
    if (names_fields_ && pending()) changed_.back().fields.emplace_back(field);
  }
  // Drops the collected events, so that a large value that arrives in parts causes only one event.
  void discard() { changed_.clear(); }
  // Publishes the events of the command that has just ended.
  void notify(const CommandSpec& spec, Args args);

  bool is_enabled() const { return !classes_.empty(); }
  // Publishes an event that no local command has caused. The caller calls Subscriptions::deliver().
  void notify_merged(const object::Key& key, std::string_view event, char event_class) {
    notify({key, std::string(key.name)}, event, event_class);
  }
  // Like notify_merged(), for the subkey notifications of one field of a hash.
  void notify_merged_field(const object::Key& key, std::string_view event, std::string_view field) {
    notify_fields({.key = key, .name = std::string(key.name), .fields = {std::string(field)}},
                  event);
  }

 private:
  struct Changed {
    object::Key key;  // Its name is stored in `name`.
    std::string name;
    std::string_view event = {}, also = {};
    // These are set only if commands go through run().
    std::optional<storage::ElementType> previous_type = {};
    std::vector<std::string> fields = {};
  };

  // KeyListener
  void changed(const object::Key& key) override;
  void lost(const object::Key& key, storage::Loss loss) override;

  void notify(const Changed& of, std::string_view event, char event_class);
  void notify_overwritten(const Changed& of, const coordinator::KeyRef& now);
  void notify_fields(const Changed& of, std::string_view event);
  void publish(uint16_t slot, const std::string& channel, std::string_view message);
  bool is_enabled(char event_class) const {
    return classes_.find(event_class) != std::string::npos;
  }

  ShardEnv& env_;
  Subscriptions& subscriptions_;
  TurnEffects& effects_;
  std::string classes_;  // one letter for each enabled class, with "A" expanded
  bool observes_commands_ = false, names_fields_ = false;
  std::vector<Changed> changed_;
};

}  // namespace quorate::redis
