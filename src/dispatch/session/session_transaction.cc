// Transactions of a connection: queueing what comes between MULTI and EXEC, and carrying it out;
// and what SWAPDB means to them.
#include <charconv>
#include <utility>

#include "quorate/dispatch/acl/acl_users.h"
#include "quorate/dispatch/engine/arguments.h"
#include "quorate/dispatch/engine/database_move.h"
#include "quorate/dispatch/engine/promotion.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/listeners/tracking.h"
#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/dispatch/session/session.h"

namespace quorate::redis {
namespace {

bool is_queued(const CommandSpec& spec) {
  constexpr std::array<std::string_view, 5> kImmediate{"multi", "discard", "watch", "reset",
                                                       "quit"};
  return std::ranges::find(kImmediate, spec.full_name) == kImmediate.end();
}

// What an error reply says, as Redis words it within another error.
std::string reason_in(std::string_view error) {
  error = error.substr(1, error.find('\r') - 1);
  if (error.starts_with("ERR ")) error.remove_prefix(4);
  return std::string(error);
}

}  // namespace

Session::Next Session::run_in_transaction(const Request& request) {
  Transaction& transaction = *client_.transaction;
  const bool ends = request.spec != nullptr && request.spec->full_name == "exec";
  OutputBuffer refusal;
  if (!check(request, refusal)) {
    transaction.failed = true;
    if (ends) {
      end_transaction("EXECABORT Transaction discarded because of: " + reason_in(refusal.view()));
    } else {
      reply_place().append(refusal.view());
    }
    return Next::go_on;
  }
  if (ends) {
    const Next next = run_transaction(request);
    if (next == Next::go_on) ++engine_.statistics().calls[request.spec->id];
    return next;
  }
  ReplyWriter reply(reply_place(), client_.protocol);
  if (request.spec->full_name == "watch") {
    reply.error("ERR WATCH inside MULTI is not allowed");
  } else if (!is_queued(*request.spec)) {
    run_here(request, reply_place());
  } else if (!may_be_queued(*request.spec)) {
    transaction.failed = true;
    reply.error("ERR Command not allowed inside a transaction");
  } else if (engine_.cluster().view().promotion() == cluster::Promotion::written &&
             is_demotion_by_sentinel(client_, *request.spec, request.args)) {
    // Refused already here, because the rest of a Sentinel's transaction disconnects all clients.
    transaction.failed = true;
    reply.error(refuse_demotion(client_));
  } else if (request.spec->has(command_flag::kWrite) && !engine_.clustered() &&
             engine_.refuses(request, reply)) {
    transaction.failed = true;
  } else {
    transaction.commands.add(request);
    reply.raw(reply::kQueued);
    if (request.spec->full_name == "select") {  // for the keys of the next ones
      client_.db = selected_database(engine_, client_, request.args[1]).value_or(client_.db);
    }
  }
  return Next::go_on;
}

Session::Next Session::run_transaction(const Request& request) {
  if (client_.transaction->failed) {
    end_transaction("EXECABORT Transaction discarded because of previous errors.");
    return Next::go_on;
  }
  client_.transaction->commands.seal();
  client_.db = client_.transaction->db;
  if (const std::string denial = denial_of_queued(); !denial.empty()) {
    end_transaction("EXECABORT Transaction discarded because of: " + denial);
    return Next::go_on;
  }
  const ExecRequest whole(client_, request, engine_);
  if (!may_go_on(whole.may_write())) return Next::stop;
  // Scripts may use any keys. In a cluster those of another database than the first are together,
  // and those of a script for Redis Cluster have to be.
  const bool together = engine_.clustered() && (client_.db != 0 || engine_.settings().redirects);
  const bool roams = whole.runs_script() && !together;
  if (whole.is_about_all() || roams) {
    if (!pending_.empty()) return Next::stop;
    run_over_shards(whole.request(), roams || !engine_.clustered());
  } else if (run_admitted(whole.request()) == Next::stop) {
    return Next::stop;
  }
  const RequestCopies& commands = client_.transaction->commands;
  for (size_t i = 0; client_.tracking != nullptr && i < commands.size(); ++i) {
    engine_.tracking().remember(client_, commands.request(i));
  }
  end_transaction({});
  return Next::go_on;
}

// Permissions may have changed since the commands came.
std::string Session::denial_of_queued() {
  const RequestCopies& queued = client_.transaction->commands;
  std::string denial;
  const bool read_only = engine_.is_read_only() && !client_.is_internal;
  for (size_t i = 0; read_only && i < queued.size() && denial.empty(); ++i) {
    if (queued.request(i).spec->has(command_flag::kWrite)) denial = kReadOnlyReplica;
  }
  for (size_t i = 0; client_.restricted_as != 0 && i < queued.size() && denial.empty(); ++i) {
    denial = denial_of(engine_, client_, queued.request(i));
  }
  return denial;
}

void Session::follow(const DatabaseMove& move) {
  if (client_.sees_stored) return;
  client_.db = move(client_.db);
  for (WatchedKey& key : client_.watched) {
    const uint16_t before = std::exchange(key.db, move(key.db));
    if (key.db == before) continue;
    const bool existed = key.version > coordinator::KeySpace::kAbsentMax;
    key.version = existed ? WatchedKey::kReplaced : WatchedKey::kAbsent;
  }
  if (client_.transaction != nullptr) {
    client_.transaction->commands.follow(move);
    client_.transaction->db = move(client_.transaction->db);
  }
  if (blocking_pop_ != nullptr) move_taking(move);
}

void Session::end_transaction(const std::string& error) {
  if (!error.empty()) {
    ReplyWriter(reply_place(), client_.protocol).error(error);
    engine_.statistics().count_error(error);
    client_.db = client_.transaction->db;
  }
  client_.transaction = nullptr;
  client_.watched.clear();
}

}  // namespace quorate::redis
