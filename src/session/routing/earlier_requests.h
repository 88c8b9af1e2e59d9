// EarlierRequests summarizes the unanswered requests of a connection. It decides whether a later
// request for another group of slots must wait for them (docs/internals/cluster.md, "Pipelines").
#pragma once

#include <optional>

#include "quorate/protocol/table/command.h"

namespace quorate::redis {

class EarlierRequests {
 public:
  bool has_writes() const { return only_write_.has_value(); }
  void add_write(const CommandSpec& write) {
    only_write_ = only_write_.value_or(&write) == &write ? &write : nullptr;
  }
  // Notes a script that may use the keys of any group.
  void add_script() { has_script_ = true; }
  // Whether `later` must wait for the earlier requests. It always must after add_script(). A
  // command that hands on work, such as a push to a job queue, also waits for writes, which may
  // store the job's data, unless they are all the same command as `later`, as in a bulk load.
  bool must_precede(const CommandSpec& later) const {
    return has_script_ ||
           (later.has(command_flag::kHandsOnWork) && only_write_.value_or(&later) != &later);
  }

 private:
  std::optional<const CommandSpec*> only_write_;  // It is null if the commands differ.
  bool has_script_ = false;
};

}  // namespace quorate::redis
