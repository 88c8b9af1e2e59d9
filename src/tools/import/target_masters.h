// TargetMasters sends commands to a server, or to the masters of a Redis Cluster, for
// --import --follow. It learns the owner of each slot from the redirections.
//
// It never reconnects. Redis replicates asynchronously, so a target that has restarted or failed
// over may have lost writes that it has confirmed. After an error, the caller must therefore copy
// all keys again, with a new object. Thread: that of the loop, one Worker at a time.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "quorate/protocol/resp/request_parser.h"

#include "tools/import/topology.h"

namespace quorate::redis {

class TargetMasters {
 public:
  struct Outcome {
    std::string reply = {};
    PipelineReplies::Route route = {};
  };

  // REQUIRES: the topology has a node.
  explicit TargetMasters(Topology topology);

  // Executes each command on the master of its slot, and returns one outcome for each.
  runtime::Result<std::vector<Outcome>> execute(Worker& worker, unsigned db,
                                                const CommandPipeline& pipeline,
                                                std::span<const uint16_t> slots);
  // Executes a FUNCTION command on every master. It fails if one that has functions refuses it, or
  // if one lacks them although `required` is set.
  runtime::Status change_functions(Worker& worker, Args command, bool required);
  // Fails if a master may have lost keys: it has lost its connection, has become a replica, or has
  // evicted keys since the first check.
  runtime::Status check(Worker& worker);

 private:
  struct Master {
    std::unique_ptr<RemoteServer> server;
    std::string evicted_keys = {};  // Empty before the first check, and if INFO is refused.
  };

  RemoteServer& master_at(const ServerUrl& url);

  const Topology topology_;
  std::map<std::string, Master> masters_;  // by address
  std::vector<RemoteServer*> owners_;      // by slot
};

}  // namespace quorate::redis
