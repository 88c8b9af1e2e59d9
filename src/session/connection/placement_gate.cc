#include "quorate/session/connection/placement_gate.h"

#include <algorithm>
#include <fmt/ranges.h>

#include "quorate/dispatch/colocation/key_mover.h"
#include "quorate/dispatch/colocation/spanning_writes.h"
#include "quorate/dispatch/routing/gathered_request.h"
#include "quorate/dispatch/routing/linked_keys.h"
#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/dispatch/routing/sort_script.h"
#include "quorate/engine/shard_env.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/resp/quoted_text.h"
#include "quorate/runtime/log.h"

namespace quorate::redis {
namespace {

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

bool PlacementGate::must_wait(const ClientState& client, const Request& request,
                              bool uses_any_keys) const {
  const KeyPlacement& placement = env_.placement();
  const CommandSpec& spec = *request.spec;
  if (placement.phase() == KeyPlacement::Phase::closing) {
    return spec.code == CommandCode::watch && client.watched.empty() &&
           std::ranges::any_of(request.keys,
                               [&](const object::Key& key) { return placement.moves(key); });
  }
  uses_any_keys = uses_any_keys || runs_script(spec) || is_sort(spec) || is_gathered(spec) ||
                  follows_links(request);
  if (uses_any_keys && placement.phase() < KeyPlacement::Phase::moving) return true;
  return !std::ranges::all_of(request.keys, [this](const object::Key& key) {
    return key_mover_.is_usable(key, KeyMover::Caller::client);
  });
}

// A request that has already waited once for its keys to move is not held again. KeyMover remembers
// only a limited number of moved keys, so a request with many keys could otherwise wait for ever.
std::optional<Dispatch> PlacementGate::intercept(Connection& connection, const Request& request,
                                                 bool uses_any_keys) {
  const auto waited = held_.extract(connection.client().id);
  if (!must_wait(connection.client(), request, uses_any_keys)) return std::nullopt;
  if (const auto result = waited.empty() ? std::nullopt : waited.mapped()) {
    if (*result) return std::nullopt;
    connection.reply_error(error_text(result->error()));
    return Dispatch::go_on;
  }
  connection.block();
  held_[connection.client().id] = std::nullopt;
  env_.coroutines().start(hold(connection.shared_from_this(),
                               key_mover_.prepare(request.keys, KeyMover::Caller::client)));
  return Dispatch::stop;
}

runtime::Async<void> PlacementGate::hold(std::shared_ptr<Connection> connection,
                                         runtime::Async<runtime::Status> preparing) {
  co_await runtime::yield(env_.loop());
  const runtime::Status status = co_await preparing;
  const uint64_t id = connection->client().id;
  held_[id] = status;
  connection->unblock();
  // If the session has not dispatched the request again by the next task, the result is dropped, so
  // that it cannot apply to a later request.
  co_await runtime::yield(env_.loop());
  if (const auto at = held_.find(id); at != held_.end() && at->second) held_.erase(at);
}

void PlacementGate::follow(const cluster::Colocation& state, bool has_served) {
  KeyPlacement& placement = env_.placement();
  const KeyPlacement before = placement;
  placement.follow(state);
  if (!has_served && state.stage == cluster::Colocation::Stage::closed)
    placement.advance_to(KeyPlacement::Phase::sealed);
  if (env_.shard() == 0) log_rule_change(before.state(), state);
  if (state.rules != before.state().rules) spanning_writes_.forget();
  std::erase_if(held_, [](const auto& of) { return of.second.has_value(); });
  for (Connection& connection : connections_.open) {
    ClientState& client = connection.client();
    if (client.transaction != nullptr) client.transaction->commands.follow_rules(placement);
    for (WatchedKey& of : client.watched) {
      if (placement.key(of.name, of.db) != before.key(of.name, of.db))
        of.version = {WatchVersion::kReplaced};
    }
  }
}

}  // namespace quorate::redis
