// SnapshotDump writes a point-in-time snapshot of all keys and functions to an RDB file, on a lone
// node or in a cluster (docs/internals/snapshots.md).
//
// It passes the barrier, and then reads the shards' snapshots in turns. If the barrier fails, it
// tries again later. If a shard's snapshot is lost, for example with its node, it starts over at a
// new instant. Thread: the shard's; the file is used only on the disk executor.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>

#include "quorate/dispatch/snapshot/snapshot_barrier.h"
#include "quorate/rdb/rdb_file.h"
#include "quorate/runtime/files.h"

namespace quorate::redis {

class SnapshotDump {
 public:
  // Is called once the file is complete and synced, or with an error.
  using Ended = std::move_only_function<void(runtime::Status)>;

  SnapshotDump(ShardEngine& engine, runtime::Executor& disk, std::shared_ptr<runtime::File> file,
               DumpFor purpose, Ended ended);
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
    bool keeps_module_keys = true;
    uint64_t omitted_keys = 0;
  };

  void pass_barrier();
  void retry(const SnapshotResponse& refusal);
  void begin_file();
  void read_next();
  void on_read(SnapshotResponse part);
  void start_over(const SnapshotResponse& refusal);
  // Calls `written` on this shard afterwards, unless `write` fails or the attempt has ended.
  void on_disk(std::move_only_function<runtime::Status(Output&)> write, runtime::Task written);
  void end(runtime::Status status);
  uint64_t now_us() const { return engine_.loop().clock().monotonic_us(); }

  ShardEngine& engine_;
  runtime::Executor& disk_;
  const std::shared_ptr<Output> output_;
  const DumpFor purpose_;
  Ended ended_;

  // The current attempt. Callbacks hold a weak pointer to it, and do nothing once it has ended.
  std::shared_ptr<SnapshotBarrier> barrier_;
  std::unique_ptr<runtime::Timer> timer_;  // delays the next attempt, or renews the leases
  uint64_t waiting_since_us_;              // for the barrier
  std::optional<uint64_t> unavailable_since_us_;
  size_t failed_pauses_ = 0;
  unsigned files_begun_ = 0;

  cluster::DatabaseMap databases_;  // at the instant of the snapshot
  std::deque<Destination> unread_;
  bool reading_ = false;
  size_t unwritten_bytes_ = 0;
};

}  // namespace quorate::redis
