#include "quorate/engine/shard_env.h"

#include <string>
#include <utility>

#include "quorate/runtime/log.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kJournalRetryUs = 100'000;

}  // namespace

ShardEnv::ShardEnv(Parts parts, unsigned shard, EngineSettings settings)
    : loop_(parts.loop),
      random_(parts.random),
      scheduler_(parts.scheduler),
      commands_(parts.commands),
      control_(parts.control),
      shard_(shard),
      hash_seed_(parts.scheduler.store().shape().hash_seed),
      settings_(std::move(settings)) {
  statistics_.reset(commands_.id_count());
}

void ShardEnv::set_settings(const EngineSettings& settings) {
  settings_ = settings;
  availability_.update_refusals();
}

void ShardEnv::commit_turn() {
  const runtime::Status written = scheduler_.end_turn();
  if (shard_cluster_ != nullptr) shard_cluster_->end_turn();
  if (!written && !journal_failing_) {
    spdlog::error("Journal of shard {} cannot be written: {}", shard_, written.error().message);
  }
  if (!written) journal_retry_ = loop_.start_timer(kJournalRetryUs, 0, [] {});
  journal_failing_ = !written.has_value();
  const bool is_unsyncable = scheduler_.has_unsyncable_changes();
  if (std::exchange(has_unsyncable_changes_, is_unsyncable) == is_unsyncable) return;
  for (ShardEnv* const env : shards_) {
    env->loop_.post([env, is_unsyncable] {
      env->availability().count_unsyncable_shard(is_unsyncable ? 1 : -1);
    });
  }
}

void ShardEnv::reset_statistics() {
  statistics_.reset(commands_.id_count());
  store().reset_statistics();
  scheduler_.keys().reset_statistics();
}

bool ShardEnv::is_sentinel_for(const ClientState& client) const {
  const std::string port = ":" + std::to_string(settings_.sentinel_port);
  return settings_.sentinel_port != 0 && client.local_address.ends_with(port);
}

void ShardEnv::run_after(uint64_t delay_us, runtime::Task task) {
  const uint64_t id = next_delayed_++;
  delayed_[id] = loop_.start_timer(delay_us, 0, [this, id, task = std::move(task)]() mutable {
    task();
    loop_.post([this, id] { delayed_.erase(id); });  // A timer must not destroy itself.
  });
}

runtime::Async<void> ShardEnv::await_commit() {
  const runtime::Signal committed;
  scheduler_.after_turn(loop_, committed.sender());
  co_await committed;
}

// The map is moved out first, because the destructor of a task may call run_after().
void ShardEnv::cancel_waiting_work() {
  coroutines_.cancel();
  while (!delayed_.empty()) std::exchange(delayed_, {}).clear();
}

}  // namespace quorate::redis
