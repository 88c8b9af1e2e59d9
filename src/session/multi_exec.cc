#include "session/multi_exec.h"

#include <algorithm>
#include <array>
#include <string_view>
#include <utility>

#include "quorate/acl/acl_users.h"
#include "quorate/dispatch/colocation/spanning_writes.h"
#include "quorate/dispatch/listeners/tracking.h"
#include "quorate/dispatch/routing/command_runner.h"
#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/database_move.h"
#include "quorate/engine/promotion.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/runtime/assert.h"
#include "quorate/session/session_table.h"

namespace quorate::redis {
namespace {

bool is_queued(const CommandSpec& spec) {
  constexpr std::array kImmediate{CommandCode::multi, CommandCode::discard, CommandCode::watch,
                                  CommandCode::reset, CommandCode::quit};
  return !std::ranges::contains(kImmediate, spec.code);
}

bool was_absent(const WatchedKey& key) { return key.version.is_absent(); }

// Returns the text of an error reply in the form in which Redis quotes it within another error.
std::string reason_in(std::string_view error) {
  error = error.substr(1, error.find('\r') - 1);
  if (error.starts_with("ERR ")) error.remove_prefix(4);
  return std::string(error);
}

}  // namespace

Dispatch MultiExec::run(const Request& request) {
  QUORATE_ASSERT(client_.transaction != nullptr);
  Transaction& transaction = *client_.transaction;
  const bool ends = request.spec != nullptr && request.spec->code == CommandCode::exec;
  OutputBuffer refusal;
  if (!session_.path().check(request, refusal)) {
    transaction.failed = true;
    if (ends) {
      end("EXECABORT Transaction discarded because of: " + reason_in(refusal.view()));
    } else {
      session_.replies().tail().append(refusal.view());
    }
    return Dispatch::go_on;
  }
  if (ends) {
    const Dispatch next = exec(request);
    if (next == Dispatch::go_on) ++engine_.statistics().calls[request.spec->id];
    return next;
  }
  ReplyWriter reply(session_.replies().tail(), client_.protocol);
  if (request.spec->code == CommandCode::watch) {
    reply.error("ERR WATCH inside MULTI is not allowed");
  } else if (!is_queued(*request.spec)) {
    session_.path().run_here(request, session_.replies().tail());
  } else if (!may_be_queued(*request.spec)) {
    transaction.failed = true;
    reply.error("ERR Command not allowed inside a transaction");
  } else if (engine_.cluster().view().promotion() == cluster::Promotion::written &&
             is_demotion_by_sentinel(client_, *request.spec, request.args)) {
    // Refused already here, because the rest of a Sentinel's transaction disconnects all clients.
    transaction.failed = true;
    reply.error(refuse_demotion(client_));
  } else if (request.spec->has(command_flag::kWrite) && !engine_.clustered() &&
             engine_.runner().refuses_write(request, reply)) {
    transaction.failed = true;
  } else {
    transaction.commands.add(request);
    reply.raw(reply::kQueued);
    if (request.spec->code == CommandCode::select) {  // The keys of later commands depend on it.
      client_.db = selected_database(engine_, client_, request.args[1]).value_or(client_.db);
    }
  }
  return Dispatch::go_on;
}

Dispatch MultiExec::exec(const Request& request) {
  if (client_.transaction->failed) {
    end("EXECABORT Transaction discarded because of previous errors.");
    return Dispatch::go_on;
  }
  client_.transaction->commands.seal();
  client_.db = client_.transaction->db;
  if (const std::string denial = denial_of_queued(); !denial.empty()) {
    end("EXECABORT Transaction discarded because of: " + denial);
    return Dispatch::go_on;
  }
  const ExecRequest whole(client_, request, engine_);
  if (!session_.path().passes_pause(request, whole.may_write())) return Dispatch::stop;
  const bool are_keys_moving = engine_.placement().is_changing();
  if (are_keys_moving) {
    const auto next = engine_.sessions().gate().intercept(
        session_, whole.request(), whole.request().has_scripts || whole.is_about_all());
    if (next == Dispatch::go_on) end({});
    if (next) return *next;
  }
  // Scripts may use any keys. But in a cluster the keys of every database but the first are stored
  // together, and a script for Redis Cluster must keep to one slot. A master's scripts need not.
  const bool colocated = engine_.clustered() && !client_.is_internal &&
                         (client_.db != 0 || engine_.settings().redirects);
  const bool uses_any_keys = whole.request().has_scripts && !colocated;
  // The coordinator of the named keys runs the scripts as a Speculation.
  const bool is_routed = engine_.clustered() && !whole.request().keys.empty();
  // A WATCH of a missing key would notice the key that an undone speculation has created. And a
  // routed script has no client, so a replica would refuse the writes of its master's script.
  const bool cannot_speculate =
      engine_.clustered() && whole.request().has_scripts &&
      (client_.is_internal || std::ranges::any_of(client_.watched, was_absent));
  if (whole.is_about_all() || cannot_speculate || (uses_any_keys && !is_routed)) {
    if (session_.replies().has_pending()) return Dispatch::stop;
    const bool locks_any_keys =
        uses_any_keys || whole.locks_matches() || are_keys_moving || !engine_.clustered();
    session_.router().run_over_shards(whole.request(), locks_any_keys);
  } else if (session_.path().run_admitted(whole.request()) == Dispatch::stop) {
    return Dispatch::stop;
  }
  if (whole.may_write()) engine_.spanning_writes().note(whole.request());
  const RequestCopies& commands = client_.transaction->commands;
  for (size_t i = 0; client_.tracking != nullptr && i < commands.size(); ++i) {
    Request command = commands.request(i);
    command.origin = request.origin;
    engine_.tracking().remember(client_, command);
  }
  end({});
  return Dispatch::go_on;
}

// Returns the error for the first queued command that may no longer run, or an empty string. The
// role and the permissions may have changed since the commands were queued.
std::string MultiExec::denial_of_queued() {
  const RequestCopies& queued = client_.transaction->commands;
  std::string denial;
  const bool may_refuse = engine_.role().refuses_some() && !client_.is_internal;
  for (size_t i = 0; may_refuse && i < queued.size() && denial.empty(); ++i) {
    denial = engine_.role().refusal_of(*queued.request(i).spec);
  }
  for (size_t i = 0; client_.restricted_as != 0 && i < queued.size() && denial.empty(); ++i) {
    denial = denial_of(engine_, client_, queued.request(i));
  }
  return denial;
}

void MultiExec::swap_databases(const DatabaseMove& move) {
  for (WatchedKey& key : client_.watched) {
    const uint16_t before = std::exchange(key.db, move(key.db));
    if (key.db == before) continue;
    key.version = {was_absent(key) ? WatchVersion::kAbsent : WatchVersion::kReplaced};
  }
  if (client_.transaction != nullptr) {
    client_.transaction->commands.follow(move);
    client_.transaction->db = move(client_.transaction->db);
  }
}

void MultiExec::end(const std::string& error) {
  if (!error.empty()) {
    ReplyWriter(session_.replies().tail(), client_.protocol).error(error);
    engine_.statistics().count_error(error);
    client_.db = client_.transaction->db;
  }
  client_.transaction = nullptr;
  client_.watched.clear();
}

}  // namespace quorate::redis
