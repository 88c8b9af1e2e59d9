#include "quorate/session/internal/dump_client.h"

#include <memory>
#include <string_view>
#include <utility>

#include "quorate/engine/shard_env.h"
#include "quorate/session/internal/local_client.h"
#include "quorate/snapshot/snapshot_dump.h"

namespace quorate::redis {
namespace {

// This client sends no requests. It has a session only so that the dump ends when the node stops.
class DumpSaver final : public LocalClient {
 public:
  DumpSaver(ShardEnv& env, SnapshotParticipant& snapshots, const FunctionLibraries& functions,
            runtime::Executor& disk, std::shared_ptr<runtime::File> file, DumpFor purpose,
            std::optional<RdbOrigin> origin, SnapshotDump::Begun begun, SaveEnded ended)
      : LocalClient(env.loop(), "dump:0"),
        ended_(std::move(ended)),
        snapshot_(env, snapshots, functions, disk, std::move(file), purpose, origin,
                  std::move(begun), [this](runtime::Status status) { end(std::move(status)); }) {}

 private:
  void make_requests() override {}
  void replied(std::string_view /*reply*/) override {}
  void closed() override { end(runtime::fail("the node has ended")); }

  void end(runtime::Status status) {
    if (!ended_) return;
    snapshot_.cancel();
    std::exchange(ended_, nullptr)(std::move(status));
    close();
  }

  SaveEnded ended_;  // null once it was called
  SnapshotDump snapshot_;
};

}  // namespace

std::unique_ptr<runtime::Stream> make_dump_saver(
    ShardEnv& env, SnapshotParticipant& snapshots, const FunctionLibraries& functions,
    runtime::Executor& disk, std::shared_ptr<runtime::File> file, DumpFor purpose, SaveEnded ended,
    std::optional<RdbOrigin> origin, std::function<void()> begun) {
  return std::make_unique<DumpSaver>(env, snapshots, functions, disk, std::move(file), purpose,
                                     origin, std::move(begun), std::move(ended));
}

}  // namespace quorate::redis
