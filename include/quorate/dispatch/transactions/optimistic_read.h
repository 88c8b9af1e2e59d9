// OptimisticRead runs MGET, EXISTS or TOUCH atomically in a cluster, by optimistic concurrency
// control: it takes locks only after a conflict.
//
// A first round of requests reads all keys with their versions (versioned_reads.h), and a second
// validates the versions. If none has changed, the replies were all true at a moment between the
// two rounds. If one key has changed, its new reply is kept and a third round validates the others,
// so one hot key causes no locking. In all other cases the command runs as a
// DistributedTransaction. Keys that one shard has read at the same instant need no validation.
//
// A read that is refused with -TRYAGAIN is retried, for five seconds at most. Thread: the origin,
// which is the connection's shard. During a round each KeyRead belongs to the shard of its key.
#pragma once

#include <memory>

#include "quorate/dispatch/routing/split_request.h"
#include "quorate/engine/request.h"
#include "quorate/protocol/resp/reply_sink.h"

namespace quorate::redis {

class DispatchEnv;

// Starts an atomic read of several keys, which takes locks only after a conflict. `sink` gets the
// reply. REQUIRES: the command does not write, and SplitRequest::divides(request).
void start_optimistic_read(DispatchEnv& origin, const Request& request,
                           std::shared_ptr<ReplySink> sink, RunPerKey run_per_key);

}  // namespace quorate::redis
