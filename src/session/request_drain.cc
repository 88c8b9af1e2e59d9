#include "quorate/session/request_drain.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <vector>

#include "quorate/engine/shard_env.h"

#include "session/blocking/blocking_pop.h"

namespace quorate::redis {
namespace {

// Clients that watch a key which is about to move get this long to run their EXEC, because the move
// would abort it.
constexpr uint64_t kWatchGraceUs = 200'000;
constexpr uint64_t kRequestDrainUs = 600'000;

// The requests that a session had begun when the drain began.
struct BegunRequests {
  std::weak_ptr<Session> session;
  uint64_t replies_end = 0;  // ReplyQueue::completed_count() once their replies have left
  uint64_t commands = 0;     // ClientState::commands

  bool lack_replies(const Session& of) const {
    return of.replies().completed_count() < replies_end;
  }
};
using HaveEnded = std::function<bool(const Session&, const BegunRequests&)>;

runtime::Async<bool> drain_requests(ShardEnv& env, const SessionTable& sessions,
                                    HaveEnded have_ended, uint64_t timeout_us) {
  std::vector<BegunRequests> open;
  for (const auto& [id, session] : sessions) {
    const ReplyQueue& replies = session->replies();
    open.push_back(
        {session, replies.completed_count() + replies.pending_count(), session->client().commands});
  }
  const auto are_done = [&](const BegunRequests& requests) {
    const std::shared_ptr<Session> session = requests.session.lock();
    return session == nullptr || session->is_closed() || have_ended(*session, requests);
  };
  const auto all_are_done = [&] {
    std::erase_if(open, are_done);
    return open.empty();
  };
  co_return co_await env.conditions().until(all_are_done, timeout_us);
}

bool watches_moving_key(const KeyPlacement& placement, const Session& session) {
  const ClientState& client = session.client();
  const bool awaits_versions = session.replies().has_pending() && client.last_command != nullptr &&
                               client.last_command->code == CommandCode::watch;
  return awaits_versions || std::ranges::any_of(client.watched, [&](const WatchedKey& of) {
           return placement.moves(placement.key(of.name, of.db));
         });
}

}  // namespace

// A session counts as having a write in flight if a reply is pending, if it is blocked in a command
// that may write, or if its blocking pop is trying a key. Internal clients, and requests that the
// pause itself holds back, are not waited for.
runtime::Async<bool> drain_writes(ShardEnv& env, SessionTable& sessions) {
  const auto have_ended = [&pause = sessions.pause()](const Session& session,
                                                      const BegunRequests& requests) {
    if (!pause.is_by_command() || session.client().is_internal || session.has_paused_retries())
      return true;
    if (session.blocking_pop() != nullptr) return !session.blocking_pop()->is_trying();
    if (requests.lack_replies(session)) return false;
    const CommandSpec* const last = session.client().last_command;
    return !session.is_blocked() || session.is_paused() || last == nullptr || !last->may_write();
  };
  return drain_requests(env, sessions, have_ended, kWriteDrainUs);
}

runtime::Async<bool> drain_for_new_rules(ShardEnv& env, SessionTable& sessions) {
  KeyPlacement& placement = env.placement();
  const uint64_t version = placement.state().version();
  const auto has_no_watcher = [&] {
    return std::ranges::none_of(
        sessions, [&](const auto& of) { return watches_moving_key(placement, *of.second); });
  };
  co_await env.conditions().until(has_no_watcher, kWatchGraceUs);
  if (version != placement.state().version()) co_return false;
  placement.advance_to(KeyPlacement::Phase::closed);
  sessions.for_each_blocking_pop(&BlockingPop::leave_moving_keys);

  const auto have_ended = [&](const Session& session, const BegunRequests& requests) {
    if (session.blocking_pop() != nullptr) return !session.blocking_pop()->is_leaving_keys();
    if (requests.lack_replies(session)) return false;
    const ClientState& client = session.client();
    const bool is_same_request = session.is_blocked() && client.commands == requests.commands;
    return !is_same_request || client.last_command == nullptr ||
           !client.last_command->uses_data() || sessions.gate().holds(client.id) ||
           session.is_paused();
  };
  co_return co_await drain_requests(env, sessions, have_ended, kRequestDrainUs);
}

}  // namespace quorate::redis
