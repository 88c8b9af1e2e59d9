// The dump saver is an internal client that writes all keys and functions to an RDB file.
//
// The file is a point-in-time snapshot (snapshot/snapshot_dump.h), which in a cluster has
// the keys of all nodes. The saver is the client's end of a session (local_client.h), so it ends
// when the node stops. Thread: the loop's.
#pragma once

#include <functional>
#include <memory>
#include <optional>

#include "quorate/engine/server_control.h"
#include "quorate/rdb/rdb_origin.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/executor.h"
#include "quorate/runtime/files.h"
#include "quorate/runtime/stream.h"

namespace quorate::redis {

class FunctionLibraries;
class ShardEnv;
class SnapshotParticipant;

using SaveEnded = std::move_only_function<void(runtime::Status)>;

// Returns an internal client, for a session with InternalClient::sees_stored. On `disk` it writes
// the dump to `file`, which must be empty, and syncs it. A dump for a Redis replica has this node's
// own copies of the keys, because the replication stream continues from those.
//
// With an `origin` the file has that server's dialect and RDB version, or the oldest later version
// that can represent the keys. The save fails if no version can. REQUIRES: a dump for a replica has
// no origin. For `begun`, see SnapshotDump::Begun.
std::unique_ptr<runtime::Stream> make_dump_saver(
    ShardEnv& env, SnapshotParticipant& snapshots, const FunctionLibraries& functions,
    runtime::Executor& disk, std::shared_ptr<runtime::File> file, DumpFor purpose, SaveEnded ended,
    std::optional<RdbOrigin> origin = std::nullopt, std::function<void()> begun = nullptr);

}  // namespace quorate::redis
