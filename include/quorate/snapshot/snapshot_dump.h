// SnapshotDump writes a point-in-time snapshot of all keys and functions to an RDB file, on a lone
// node or in a cluster (docs/internals/snapshots.md).
//
// It passes the barrier, and then reads the shards' snapshots in turns. If the barrier fails, it
// tries again later. If a shard's snapshot is lost, for example with its node, it starts over at a
// new instant. Thread: the shard's; the file is used only on the disk executor.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>

#include "quorate/rdb/rdb_file.h"
#include "quorate/runtime/files.h"
#include "quorate/snapshot/snapshot_barrier.h"

namespace quorate::redis {

class FunctionLibraries;
class SnapshotParticipant;

class SnapshotDump {
 public:
  // Is called once the file is complete and synced, or with an error.
  using Ended = std::move_only_function<void(runtime::Status)>;
  // Is called once no later write can be in the file. A dump that has this function fails instead
  // of starting over at a new instant.
  using Begun = std::function<void()>;

  SnapshotDump(ShardEnv& env, SnapshotParticipant& snapshots, const FunctionLibraries& functions,
               runtime::Executor& disk, std::shared_ptr<runtime::File> file, DumpFor purpose,
               std::optional<RdbOrigin> origin, Begun begun, Ended ended);
  SnapshotDump(const SnapshotDump&) = delete;
  SnapshotDump& operator=(const SnapshotDump&) = delete;

  // Releases the snapshots of all shards. `ended` is not called afterwards.
  void cancel();

 private:
  using Kind = SnapshotResponse::Kind;
  struct Output {
    std::shared_ptr<runtime::File> file;
    std::unique_ptr<RdbFileWriter> writer;
    size_t unsynced_bytes = 0;
    RdbDialect dialect{};
    bool keeps_module_keys = true;
    uint64_t omitted_keys = 0;
  };

  using Write = std::move_only_function<runtime::Status(Output&)>;

  runtime::Async<void> run_and_report();
  runtime::Async<runtime::Status> run();
  runtime::Async<runtime::Status> pass_barrier();
  // Returns Kind::done, or the refusal of a shard that has lost its snapshot.
  runtime::Async<runtime::Result<SnapshotResponse>> write_file(SnapshotBarrier* barrier);
  Write head_of_file() const;
  static runtime::Status write_part(Output& output, SnapshotResponse& part);
  static runtime::Status finish_file(Output& output);
  // Writes run in the order in which these coroutines are started.
  runtime::Async<runtime::Status> on_disk(Write write);
  uint64_t now_us() const { return env_.loop().clock().monotonic_us(); }

  ShardEnv& env_;
  SnapshotParticipant& snapshots_;
  const FunctionLibraries& functions_;
  runtime::Executor& disk_;
  const std::shared_ptr<Output> output_;
  const DumpFor purpose_;
  const std::optional<RdbOrigin> origin_;
  const Begun begun_;
  Ended ended_;
  std::unique_ptr<SnapshotBarrier> barrier_;  // It is null between attempts.
  std::unique_ptr<runtime::Timer> report_;    // calls ended_, which may cancel running_
  runtime::Async<void> running_;
};

}  // namespace quorate::redis
