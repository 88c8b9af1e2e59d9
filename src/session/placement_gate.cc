#include "quorate/session/placement_gate.h"

#include <algorithm>
#include <fmt/ranges.h>
#include <utility>
#include <vector>

#include "quorate/dispatch/colocation/key_mover.h"
#include "quorate/dispatch/colocation/spanning_writes.h"
#include "quorate/dispatch/routing/gathered_request.h"
#include "quorate/dispatch/routing/linked_keys.h"
#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/dispatch/routing/sort_script.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/resp/quoted_text.h"
#include "quorate/runtime/log.h"
#include "quorate/session/session_table.h"

#include "session/blocking_pop.h"

namespace quorate::redis {
namespace {

// A move aborts the transactions that watch its keys, so they get this long to end.
constexpr uint64_t kWatchGraceUs = 200'000;
constexpr uint64_t kRequestDrainUs = 600'000;

void log_rule_change(const cluster::Colocation& before, const cluster::Colocation& state) {
  const std::string rules = redacted(fmt::to_string(fmt::join(state.next_rules.all(), " ")));
  if (state.stage == cluster::Colocation::Stage::moving) {
    spdlog::info("Keys are moving, because the colocation rules change to '{}'", rules);
  } else if (state == before.cancelled()) {
    spdlog::warn(
        "A change of the colocation rules was cancelled: a node has not confirmed it in time");
  } else if (!state.is_changing()) {
    spdlog::info("The colocation rules are '{}'", rules);
  }
}

}  // namespace

// The requests that a session had begun when the gate closed.
struct PlacementGate::InFlight {
  std::weak_ptr<Session> session;
  uint64_t replies_end = 0, commands = 0;
};

// ---- new requests

bool PlacementGate::must_wait(const Session& session, const Request& request,
                              bool uses_any_keys) const {
  const KeyPlacement& placement = engine_.placement();
  const CommandSpec& spec = *request.spec;
  if (placement.phase() == KeyPlacement::Phase::closing) {
    return spec.code == CommandCode::watch && session.client().watched.empty() &&
           std::ranges::any_of(request.keys,
                               [&](const object::Key& key) { return placement.moves(key); });
  }
  uses_any_keys = uses_any_keys || runs_script(spec) || is_sort(spec) || is_gathered(spec) ||
                  follows_links(request);
  if (uses_any_keys && placement.phase() < KeyPlacement::Phase::moving) return true;
  return !std::ranges::all_of(request.keys, [this](const object::Key& key) {
    return engine_.key_mover().is_usable(key, KeyMover::Caller::client);
  });
}

// A request may have more keys than the mover remembers, so the result of its wait is kept.
std::optional<Dispatch> PlacementGate::intercept(Session& session, const Request& request,
                                                 bool uses_any_keys) {
  const auto waited = held_.extract(session.client().id);
  if (!must_wait(session, request, uses_any_keys)) return std::nullopt;
  if (const auto result = waited.empty() ? std::nullopt : waited.mapped()) {
    if (*result) return std::nullopt;
    ReplyWriter(session.replies().tail(), request.protocol).error(error_text(result->error()));
    return Dispatch::go_on;
  }
  session.block();
  held_[session.client().id] = std::nullopt;
  engine_.coroutines().start(
      hold(session.shared_from_this(),
           engine_.key_mover().prepare(request.keys, KeyMover::Caller::client)));
  return Dispatch::stop;
}

runtime::Async<void> PlacementGate::hold(std::shared_ptr<Session> session,
                                         runtime::Async<runtime::Status> preparing) {
  co_await runtime::yield(engine_.loop());
  const runtime::Status status = co_await preparing;
  const uint64_t id = session->client().id;
  held_[id] = status;
  session->unblock();
  // The result must not apply to a later request, if the session does not offer this one again.
  co_await runtime::yield(engine_.loop());
  if (const auto at = held_.find(id); at != held_.end() && at->second) held_.erase(at);
}

// ---- requests that have begun

void PlacementGate::follow(const cluster::Colocation& state, bool has_served) {
  KeyPlacement& placement = engine_.placement();
  if (state == placement.state()) return;
  engine_.sessions().run_parsed_requests();  // Their slots were computed with the old rules.
  const KeyPlacement before = placement;
  placement.follow(state);
  if (!has_served && state.stage == cluster::Colocation::Stage::closed)
    placement.advance_to(KeyPlacement::Phase::sealed);
  if (engine_.shard() == 0) log_rule_change(before.state(), state);
  if (state.rules != before.state().rules) engine_.spanning_writes().forget();
  std::erase_if(held_, [](const auto& of) { return of.second.has_value(); });
  for (const auto& [id, session] : engine_.sessions()) {
    ClientState& client = session->client();
    if (client.transaction != nullptr) client.transaction->commands.follow_rules(placement);
    for (WatchedKey& of : client.watched) {
      if (placement.key(of.name, of.db) != before.key(of.name, of.db))
        of.version = {WatchVersion::kReplaced};
    }
  }
}

bool PlacementGate::has_watcher() const {
  const KeyPlacement& placement = engine_.placement();
  const auto moves = [&](const WatchedKey& of) {
    return placement.moves(placement.key(of.name, of.db));
  };
  return std::ranges::any_of(engine_.sessions(), [&](const auto& of) {
    const ClientState& client = of.second->client();
    const bool awaits_versions = of.second->replies().has_pending() &&
                                 client.last_command != nullptr &&
                                 client.last_command->code == CommandCode::watch;
    return awaits_versions || std::ranges::any_of(client.watched, moves);
  });
}

void PlacementGate::stop_blocking_pops() {
  for (const uint64_t id : engine_.sessions().ids()) {
    const std::shared_ptr<Session> session = engine_.sessions().find(id);
    if (session != nullptr && session->blocking_pop() != nullptr)
      session->blocking_pop()->leave_moving_keys();
  }
}

bool PlacementGate::has_ended(const InFlight& requests) const {
  const std::shared_ptr<Session> session = requests.session.lock();
  if (session == nullptr || session->is_closed()) return true;
  if (session->blocking_pop() != nullptr) return !session->blocking_pop()->is_leaving_keys();
  if (session->replies().completed_count() < requests.replies_end) return false;
  const ClientState& client = session->client();
  const bool is_same_request = session->is_blocked() && client.commands == requests.commands;
  return !is_same_request || client.last_command == nullptr || !client.last_command->uses_data() ||
         held_.contains(client.id) || engine_.sessions().pause().is_waiting(*session);
}

runtime::Async<bool> PlacementGate::drain() {
  const uint64_t version = engine_.placement().state().version();
  runtime::Async<bool> watching =
      engine_.conditions().until([this] { return !has_watcher(); }, kWatchGraceUs);
  co_await watching;
  if (version != engine_.placement().state().version()) co_return false;
  engine_.placement().advance_to(KeyPlacement::Phase::closed);
  stop_blocking_pops();
  std::vector<InFlight> open;
  for (const auto& [id, session] : engine_.sessions()) {
    const ReplyQueue& replies = session->replies();
    open.push_back(
        {session, replies.completed_count() + replies.pending_count(), session->client().commands});
  }
  runtime::Async<bool> ending = engine_.conditions().until(
      [&] {
        while (!open.empty() && has_ended(open.back())) open.pop_back();
        return open.empty();
      },
      kRequestDrainUs);
  co_return co_await ending;
}

}  // namespace quorate::redis
