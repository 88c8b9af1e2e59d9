#include "server/final_checkpoint.h"

#include <utility>

#include "server/each_shard.h"

namespace quorate::server {
namespace {

// Each shard gets an equal share of this limit.
constexpr uint64_t kLongJournalBytes = uint64_t{64} << 20;
constexpr uint64_t kFinalCheckpointUs = 30'000'000;

bool needs_final_checkpoint(storage::ShardStore& store) {
  return store.shape().is_persistent && !store.checkpoint_state().is_failing &&
         store.write_refusal().empty() &&
         store.checkpoint_state().replay_bytes > kLongJournalBytes / store.shape().shards;
}

}  // namespace

void FinalCheckpoint::start(const std::vector<std::unique_ptr<ShardThread>>& shards,
                            std::function<void()> ended) {
  ended_ = std::move(ended);
  timeout_ = loop_.start_timer(kFinalCheckpointUs, 0, [this] { end(); });
  const auto checkpoint = [](ShardThread& shard, auto done) {
    storage::ShardStore& store = shard.store();
    if (!needs_final_checkpoint(store)) return done();
    spdlog::info("Shard {} takes a checkpoint, so that the next start is quick",
                 store.shape().shard);
    store.checkpoint(done);
  };
  on_each_shard(loop_, shards, checkpoint).then([this] { end(); });
}

void FinalCheckpoint::end() {
  if (const auto ended = std::exchange(ended_, nullptr)) ended();
}

}  // namespace quorate::server
