// The steps in which a node stops: a last save and checkpoint, the drain of its clients, the end of
// its shards, and the announcement to the other members.
#include <cstdlib>
#include <utility>

#include "quorate/engine/shard_engine.h"
#include "quorate/runtime/log.h"
#include "quorate/session/session_table.h"

#include "server/each_shard.h"
#include "server/node_impl.h"
#include "server/settings_of.h"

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

// Checkpoints the shards that have a long journal, so that the next start replays little. The node
// serves meanwhile, so this adds nothing to its downtime. It stops when the checkpoints have
// committed or their time is up.
runtime::Async<void> run_final_checkpoint(runtime::Loop& loop, const ShardThreads& shards,
                                          runtime::Task stop) {
  const runtime::Signal ended;
  const auto timeout = loop.start_timer(kFinalCheckpointUs, 0, ended.sender());
  const auto checkpoint = [](ShardThread& shard, auto done) {
    storage::ShardStore& store = shard.store();
    if (!needs_final_checkpoint(store)) return done();
    spdlog::info("Shard {} takes a checkpoint, so that the next start is quick",
                 store.shape().shard);
    store.checkpoint(done);
  };
  on_each_shard(loop, shards, checkpoint).then(ended.sender());
  co_await ended;
  stop();
}

}  // namespace

void NodeImpl::left() {
  const auto marked = data_.mark_left();
  if (!marked) spdlog::warn("{}", marked.error().message);
  stop();
}

// A cluster that was formed by CLUSTER MEET has no seeds, so its members take their place.
void NodeImpl::start_over() {
  if (std::exchange(leaving_, true)) return;
  next_start_ = {config_.without_cluster_values(), start_.config_file, {}, start_.version};
  next_start_->former_members = cluster_->view()->ring().members().size();
  if (start_.config.cluster_seeds.empty()) {
    next_start_->config.cluster_seeds = seeds_of(cluster_->members());
  }
  stop_now();
}

void NodeImpl::shutdown() {
  spdlog::info("User requested shutdown...");
  // The append-only files of a Redis have every write even after SHUTDOWN NOSAVE.
  if (!hands_files_back() || !takeover_.needs_append_only()) return checkpoint_and_stop();
  save_and_stop({.append_only = true}, [this] { checkpoint_and_stop(); });
}

bool NodeImpl::hands_files_back() const {
  return start_.config.persistence && cluster_->members().size() == 1 && takeover_.origin();
}

// A member of a cluster does not save, because the other nodes have the keys and keep changing
// them.
bool NodeImpl::saves_at_end() const {
  const bool has_save_points = !config_.current()->save.empty();
  return hands_files_back() || (has_save_points && cluster_->members().size() == 1);
}

void NodeImpl::save_and_shutdown(std::move_only_function<void()> refused) {
  const bool append_only = hands_files_back() && takeover_.needs_append_only();
  save_and_stop({.dump = true, .append_only = append_only}, std::move(refused));
}

// Writes are paused during the save, so the files have every write that was acknowledged.
void NodeImpl::save_and_stop(Takeover::Targets targets, std::move_only_function<void()> refused) {
  if (keys_are_missing()) return stop();  // A partial dump must not replace a complete one.
  const auto pause_writes = [this](uint64_t until_ms) {
    for (auto& shard : shards_) {
      shard->loop().post([&engine = shard->engine(), until_ms] {
        until_ms == 0 ? engine.sessions().pause().end()
                      : engine.sessions().pause().begin(until_ms, true);
      });
    }
  };
  constexpr uint64_t kDayMs = 86'400'000;
  pause_writes(clock_->wall_ms() + kDayMs);
  dumps_.save_at_stop(targets, [this, pause_writes, refused = std::move(refused)](
                                   const runtime::Status& saved) mutable {
    if (saved) return checkpoint_and_stop();
    pause_writes(0);
    refused();
  });
}

// A second request skips both the checkpoint and the drain.
void NodeImpl::checkpoint_and_stop() {
  leaving_ = leaving_ || final_checkpoint_.is_running();
  if (leaving_ || !running_ || keys_are_missing()) return stop();
  workers_.hurry_checkpoints();
  final_checkpoint_ = run_final_checkpoint(*loop_, shards_, [this] { stop(); });
  final_checkpoint_.start();
}

void NodeImpl::stop() {
  next_start_.reset();
  if (!running_) {
    spdlog::info("Stopped during recovery, which the next start repeats");
    remove_runtime_files();
    std::_Exit(EXIT_SUCCESS);
  }
  if (std::exchange(leaving_, true) || cluster_->members().size() == 1) return stop_now();
  listeners_.close_for_clients();
  drain_.start(shards_, [this] { stop_now(); });
}

void NodeImpl::stop_now() {
  if (std::exchange(stopping_, true)) return;
  history_->announce_stop();
  dumps_.stop();
  if (dump_load_ != nullptr) dump_load_->leave();
  drain_.end();
  listeners_.close();
  peer_acceptor_.reset();
  data_checks_.clear();
  drain_.finish(shards_, [this] {
    for (auto& shard : shards_) {
      shard->stop([this](bool clean) { loop_->post([this, clean] { shard_stopped(clean); }); });
    }
  });
}

void NodeImpl::shard_stopped(bool clean) {
  clean_ = clean_ && clean;
  if (--shards_running_ != 0) return;
  if (cluster_->members().size() == 1) return loop_->stop();
  // All requests have their replies. The node announces its stop, so that the others need not wait
  // for the failure detector.
  constexpr uint64_t kStepDownUs = 10'000;
  cluster_->step_down();
  step_down_timer_ = loop_->start_timer(kStepDownUs, 0, [this] { loop_->stop(); });
}

}  // namespace quorate::server
