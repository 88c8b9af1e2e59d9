// EarlierWrites summarizes the commands of a connection's uncommitted writes, so that a job is not
// pushed before its data (docs/internals/cluster.md, "Pipelines").
#pragma once

#include <optional>

#include "quorate/protocol/table/command.h"

namespace quorate::redis {

class EarlierWrites {
 public:
  bool empty() const { return !only_command_; }
  void add(const CommandSpec& write) {
    only_command_ = only_command_.value_or(&write) == &write ? &write : nullptr;
  }
  // Whether the command hands on work that may depend on these writes. A run of one command, as in
  // a bulk load, does not depend on itself.
  bool must_precede(const CommandSpec& later) const {
    return later.has(command_flag::kHandsOnWork) && only_command_.value_or(&later) != &later;
  }

 private:
  std::optional<const CommandSpec*> only_command_;  // It is null if they differ.
};

}  // namespace quorate::redis
