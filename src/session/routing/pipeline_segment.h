// PipelineSegment runs consecutive requests of a connection whose keys are in several groups, and
// keeps their order (docs/internals/cluster.md, "Pipelines").
//
// Waiting for each request would cost a round trip for each. So reads run at the same time and
// their versions are then validated, and several writes run as one transaction (ordered_prefix.h).
// Both methods complete only a prefix of the requests. If that is empty, the next request is sent
// to its leader in an ordinary batch, which can wait for its key and retry.
//
// Ownership: the RequestRouter owns it while it is filled, and then the shard's coroutines do.
// Thread: the connection's shard.
#pragma once

#include <cstddef>
#include <memory>
#include <span>
#include <vector>

#include "quorate/dispatch/routing/request_copies.h"
#include "quorate/dispatch/transactions/ordered_prefix.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/session/connection/connection.h"

#include "session/routing/pipeline.h"

namespace quorate::redis {

class PipelineSegment {
 public:
  PipelineSegment(Connection& connection, Pipeline& pipeline)
      : connection_(connection.shared_from_this()), env_(connection.env()), pipeline_(pipeline) {}

  // Appends a copy of the request. Returns false if the segment is full or cannot run this command;
  // the request must then wait until the segment has run.
  bool add(const Request& request);
  // Runs the requests and delivers their replies. Returns whether they had several destinations.
  runtime::Async<bool> run();

 private:
  using Requests = std::span<const Request>;

  Requests same_destination(Requests requests) const;
  size_t writing_batches(Requests requests) const;
  PrefixReplies run_prefix(Requests requests);
  // Sends the requests to their leader as one batch. `first` is their offset in the segment.
  PrefixReplies send_batch(Requests requests, size_t first);

  const std::shared_ptr<Connection> connection_;
  DispatchEnv& env_;
  Pipeline& pipeline_;
  RequestCopies copies_;
  std::vector<PendingReply*> places_;
};

}  // namespace quorate::redis
