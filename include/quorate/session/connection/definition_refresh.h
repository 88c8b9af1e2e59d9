// DefinitionRefresh makes a shard's clients wait while a node that was away fetches the users,
// functions, indexes and directives that a majority has changed meanwhile
// (docs/internals/consensus.md, "Shared definitions").
//
// A node was away if it has just started, its process was stalled, others suspected it, or it could
// not reach a majority. No client waits while the node still cannot reach one, so that an operator
// can log in there. Thread: the shard's.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "quorate/runtime/async.h"

namespace quorate::redis {

class Connection;
class ShardEnv;

class DefinitionRefresh {
 public:
  explicit DefinitionRefresh(ShardEnv& env) : env_(env) {}

  // Begins a refresh if one is due. Call it before requests run. REQUIRES: the node is in a
  // cluster.
  void check();
  bool is_running() const { return timeout_ != nullptr; }
  // Blocks the connection until the refresh has ended. REQUIRES: is_running().
  void hold(Connection& connection);

 private:
  runtime::Async<void> refresh();
  void release_connections();

  ShardEnv& env_;
  bool is_due_ = true;
  uint64_t view_version_ = 0, absences_ = 0;  // as of the last check
  runtime::Async<void> refresh_;
  std::unique_ptr<runtime::Timer> timeout_;
  std::vector<std::shared_ptr<Connection>> waiting_;
};

}  // namespace quorate::redis
