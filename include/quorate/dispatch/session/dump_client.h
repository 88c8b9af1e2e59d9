// A client that writes all keys and functions into an RDB file.
//
// It is the other end of a session (dispatch/session/local_client.h). Each key is read as it is at
// its moment, a large collection in pieces under a lock; in a cluster it meets the keys of all
// nodes. Thread: that of the loop.
#pragma once

#include <functional>
#include <memory>

#include "quorate/dispatch/engine/server_control.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/executor.h"
#include "quorate/runtime/files.h"
#include "quorate/runtime/stream.h"

namespace quorate::redis {

class ShardEngine;

using SaveEnded = std::move_only_function<void(runtime::Status)>;

// Writes to the file, which is empty, through `disk`, and syncs it. For a session of that engine
// that sees databases as they are stored. For a replica it reads what this node holds, because that
// is what the stream of changes goes on from.
std::unique_ptr<runtime::Stream> make_dump_saver(ShardEngine& engine, runtime::Executor& disk,
                                                 std::shared_ptr<runtime::File> file, DumpFor whom,
                                                 SaveEnded ended);

}  // namespace quorate::redis
