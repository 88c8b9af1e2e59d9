#include "quorate/session/connection/client_pause.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <fmt/format.h>
#include <string>
#include <utility>

#include "quorate/cluster/shared_texts.h"
#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/dispatch/routing/node_requests.h"
#include "quorate/engine/shard_env.h"
#include "quorate/runtime/assert.h"
#include "quorate/scripts/function_libraries.h"
#include "quorate/scripts/script_library.h"

namespace quorate::redis {
namespace {

// Whether the request runs a script that is declared `no-writes`. Its first argument is the
// script's text, its digest or a function's name. An unknown script counts as one that may write.
bool runs_script_without_writes(ScriptLibrary& scripts, const FunctionLibraries& functions,
                                const Request& request) {
  if (!runs_script(*request.spec)) return false;
  const std::string_view name = request.args[1];
  const std::shared_ptr<Script> function = functions.find(name);
  const std::shared_ptr<Script> script =
      name.starts_with("#!")
          ? scripts.add(name, ScriptLibrary::Keep::until_evicted).value_or(nullptr)
          : scripts.find(name);
  const auto may_write = [](const std::shared_ptr<Script>& found) {
    return found != nullptr && !found->has(script_flag::kNoWrites);
  };
  return (function != nullptr || script != nullptr) && !may_write(function) && !may_write(script);
}

}  // namespace

StoredPause StoredPause::parse(std::string_view text) {
  StoredPause pause;
  if (!text.starts_with(cluster::kDirectiveValuePrefix)) return pause;
  text.remove_prefix(cluster::kDirectiveValuePrefix.size());
  std::from_chars(text.data(), text.data() + text.size(), pause.until_ms);
  pause.only_writes = !text.ends_with(" ALL");
  return pause;
}

std::string StoredPause::text() const {
  return fmt::format("{}{} {}", cluster::kDirectiveValuePrefix, until_ms,
                     only_writes ? "WRITE" : "ALL");
}

void ClientPause::begin(uint64_t until_ms, bool only_writes) {
  by_command_ = std::max(by_command_, only_writes ? Scope::writes : Scope::all);
  until_ms_ = std::max(until_ms_, until_ms);
  is_restored_ = false;
  end_timer_ = env_.loop().start_timer(remaining_ms() * 1000, 0, [this] { end(); });
  update();
}

void ClientPause::end() {
  by_command_ = Scope::nothing;
  until_ms_ = 0;
  is_restored_ = false;
  update();
  ended_();
}

uint64_t ClientPause::remaining_ms() const {
  QUORATE_ASSERT(is_by_command());
  return until_ms_ - std::min(env_.loop().clock().wall_ms(), until_ms_);
}

// The pause that the cluster has stored replaces this shard's pause instead of extending it,
// because the stored one already covers all earlier pauses that have not ended.
void ClientPause::follow(const cluster::ClusterView& view) {
  const auto records = text_records(view.definitions(), cluster::TextKind::directive);
  const auto record = records.find(StoredPause::kName);
  if (record == records.end() || record->second == stored_) return;
  stored_ = record->second;
  const StoredPause pause = StoredPause::parse(stored_.value);
  if (pause.until_ms <= env_.loop().clock().wall_ms()) {
    if (is_by_command()) end();
    return;
  }
  const bool is_restored = is_restored_ || !is_by_command();
  by_command_ = Scope::nothing;
  until_ms_ = 0;
  begin(pause.until_ms, pause.only_writes);
  is_restored_ = is_restored;
}

// A pause of writes exempts reads and `no-writes` scripts. A CLIENT PAUSE ALL exempts commands that
// use no data, but only if this node has learned of the pause from the cluster's stored copy, as
// after a restart. An operator can then end a long pause, which in Redis the restart itself does.
bool ClientPause::exempts(const Request& request) const {
  const CommandSpec& spec = *request.spec;
  if (paused_ == Scope::all)
    return is_restored_ && !by_snapshot_ && !spec.uses_data() && !spec.may_write();
  return !spec.may_write() || runs_script_without_writes(scripts_, functions_, request);
}

void ClientPause::set_by_snapshot(bool paused) {
  by_snapshot_ = paused;
  update();
}

void ClientPause::set_by_query(int64_t query, bool paused, Reach reach) {
  if (reach == Reach::cluster) {
    const std::string id = std::to_string(query);
    const std::array<std::string_view, 5> command{"client", "pause", kByQuery, id,
                                                  paused ? "1" : "0"};
    run_admin_command(env_, command);
  }
  for (unsigned shard = 0; shard < env_.shards(); ++shard) {
    all_.post(shard,
              [query, paused](ClientPause& each) { each.set_shard_by_query(query, paused); });
  }
}

void ClientPause::set_shard_by_query(int64_t query, bool paused) {
  if (paused) {
    by_queries_.insert(query);
    env_.run_after(kQueryPauseUs, [this, query] { set_shard_by_query(query, false); });
  } else {
    by_queries_.erase(query);
  }
  update();
}

void ClientPause::check_backlog(bool waits_for_sweep) {
  if (backlogged_.empty()) backlogged_.resize(env_.shards());
  // There is no backpressure while the store refuses writes, so that they fail at once.
  const bool now =
      (waits_for_sweep || env_.store().backlogged()) && env_.store().write_refusal().empty();
  const unsigned own = env_.shard();
  if (now == backlogged_[own]) return;
  for (unsigned shard = 0; shard < env_.shards(); ++shard) {
    all_.run_or_post(shard, [own, now](ClientPause& each) { each.set_backlogged(own, now); });
  }
}

void ClientPause::set_backlogged(unsigned shard, bool on) {
  if (backlogged_.empty()) backlogged_.resize(env_.shards());
  backlogged_[shard] = on;
  update();
}

void ClientPause::update() {
  const bool backlogged = std::ranges::contains(backlogged_, true);
  const Scope before = paused_;
  const bool pauses_writes = backlogged || !by_queries_.empty();
  paused_ = std::max(by_command_, pauses_writes ? Scope::writes : Scope::nothing);
  if (by_snapshot_) paused_ = Scope::all;
  if (paused_ >= before) return;
  for (const auto& connection : std::exchange(waiting_, {})) connection->unblock();
  for (runtime::Task& task : std::exchange(tasks_, {})) env_.loop().post(std::move(task));
}

void ClientPause::hold(Connection& connection) {
  connection.block(Connection::Blocked::by_pause);
  waiting_.push_back(connection.shared_from_this());
}

void ClientPause::remove(const Connection& connection) {
  std::erase_if(waiting_, [&](const auto& each) { return each.get() == &connection; });
}

}  // namespace quorate::redis
