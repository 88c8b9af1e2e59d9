// KeyEvents: subscribers are told what becomes of keys (notify-keyspace-events).
//
// A command's changes are gathered while it runs and told when it has ended, each as the event that
// Redis has for the command. In a cluster the node that changes a key tells all others, so that a
// subscriber of any node hears of every key. While the directive is empty nobody listens, and it
// costs nothing. Thread: the shard's. Source: Redis 7.2 notify.c.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "quorate/coordinator/values/key_space.h"
#include "quorate/dispatch/engine/command_context.h"
#include "quorate/object/key.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::redis {

class ShardEngine;

class KeyEvents final : private coordinator::KeyListener {
 public:
  explicit KeyEvents(ShardEngine& engine) : engine_(engine) {}

  // The classes of events, as the directive has them.
  void apply(const std::string& classes);

  // Whether somebody listens for keys that are not there (classes n and m): then run() runs the
  // command.
  bool follows_absence() const { return follows_absence_; }
  void run(CommandContext& context);

  bool pending() const { return !changed_.empty(); }
  // The command that runs has a second event for the key that it has just changed.
  void also(std::string_view event) {
    if (pending()) changed_.back().also = event;
  }
  // The command that has made the changes has ended.
  void tell(const CommandSpec& spec, Args args);

 private:
  struct Changed {
    object::Key key;  // without its name
    std::string name;
    std::string_view also = {};
  };

  // KeyListener
  void changed(const object::Key& key) override;
  void lost(const object::Key& key, storage::ShardStore::Loss loss) override;

  void tell(const Changed& of, std::string_view event, char event_class);
  void publish(const std::string& channel, std::string_view message);
  bool tells(char event_class) const { return classes_.find(event_class) != std::string::npos; }

  ShardEngine& engine_;
  std::string classes_;  // each by its own letter
  bool follows_absence_ = false;
  std::vector<Changed> changed_;
};

}  // namespace quorate::redis
