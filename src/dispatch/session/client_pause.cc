#include "quorate/dispatch/session/client_pause.h"

#include <algorithm>
#include <utility>

#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/session/session_table.h"

namespace quorate::redis {

void ClientPause::begin(uint64_t until_ms, bool only_writes) {
  by_command_ = std::max(by_command_, only_writes ? Scope::writes : Scope::all);
  until_ms_ = std::max(until_ms_, until_ms);
  const uint64_t now_ms = engine_.loop().clock().wall_ms();
  const uint64_t delay_ms = until_ms_ - std::min(now_ms, until_ms_);
  end_timer_ = engine_.loop().start_timer(delay_ms * 1000, 0, [this] { end(); });
  update();
}

void ClientPause::end() {
  by_command_ = Scope::nothing;
  until_ms_ = 0;
  update();
}

void ClientPause::set_by_snapshot(bool paused) {
  by_snapshot_ = paused;
  update();
}

void ClientPause::check_backlog() {
  if (backlogged_.empty()) backlogged_.resize(engine_.shards());
  // Writes that the store refuses anyway need not wait.
  const bool now = engine_.store().backlogged() && engine_.store().write_refusal().empty();
  const unsigned own = engine_.shard();
  if (now == backlogged_[own]) return;
  for (unsigned shard = 0; shard < engine_.shards(); ++shard) {
    if (shard == own) {
      set_backlogged(own, now);
      continue;
    }
    ShardEngine& other = engine_.engine(shard);
    other.loop().post([&other, own, now] { other.sessions().pause().set_backlogged(own, now); });
  }
}

void ClientPause::set_backlogged(unsigned shard, bool on) {
  if (backlogged_.empty()) backlogged_.resize(engine_.shards());
  backlogged_[shard] = on;
  update();
}

void ClientPause::update() {
  const bool backlogged = std::ranges::find(backlogged_, true) != backlogged_.end();
  const Scope before = paused_;
  paused_ = std::max(by_command_, backlogged ? Scope::writes : Scope::nothing);
  if (by_snapshot_) paused_ = Scope::all;
  if (paused_ >= before) return;
  for (const auto& session : std::exchange(waiting_, {})) session->unblock();
}

void ClientPause::add(std::shared_ptr<Session> session) { waiting_.push_back(std::move(session)); }

void ClientPause::remove(const Session& session) {
  std::erase_if(waiting_, [&](const auto& each) { return each.get() == &session; });
}

bool ClientPause::is_waiting(const Session& session) const {
  return std::ranges::any_of(waiting_, [&](const auto& each) { return each.get() == &session; });
}

}  // namespace quorate::redis
