// These functions run requests with keys in several groups at the same time, but with the effect of
// running them one after the other (docs/internals/cluster.md, "Pipelines").
//
// Each returns the replies to a prefix of the requests, which ends before the first one that would
// have to wait or has failed. The prefix may be empty. The other requests have had no effect.
//
// REQUIRES: the node has one shard, ClusterView::may_discard_writes(), and the requests stay valid
// until the function ends. Thread: the shard's.
#pragma once

#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/engine/request.h"
#include "quorate/protocol/resp/reply_budget.h"
#include "quorate/runtime/async.h"

namespace quorate::redis {

class DispatchEnv;

using PrefixReplies = runtime::Async<std::vector<std::string>>;

// Whether the request can be passed to commit_prefix(): it uses only the one key that it names,
// with the cluster's quorums, and neither publishes nor needs the connection's shard.
bool may_join_prefix(const Request& request);
// Whether may_join_prefix() is true, and the request is a read that any replica can serve.
bool may_join_read_prefix(const Request& request);
// Whether the reply is an error that must be discarded, because the request may succeed when it is
// sent again alone, outside its batch.
bool needs_own_routing(const Request& request, std::string_view reply);

// Runs reads: one round of requests reads the keys with their versions, and a second validates the
// versions. REQUIRES: may_join_read_prefix() for each request, and cluster::kTransactionFormat.
PrefixReplies read_prefix(DispatchEnv& origin, std::span<const Request> requests);
// Runs the requests up to the first locked key in one transaction, which other clients may share
// (shared_transactions.h). `budget` limits the replies, and may be null. REQUIRES:
// may_join_prefix() for each request.
PrefixReplies commit_prefix(DispatchEnv& origin, std::span<const Request> requests,
                            std::shared_ptr<ReplyBudget> budget);

}  // namespace quorate::redis
