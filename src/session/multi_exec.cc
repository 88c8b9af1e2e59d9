#include "session/multi_exec.h"

#include <algorithm>
#include <array>
#include <string_view>
#include <utility>

#include "quorate/acl/access_control.h"
#include "quorate/dispatch/colocation/spanning_writes.h"
#include "quorate/dispatch/listeners/tracking.h"
#include "quorate/dispatch/routing/command_runner.h"
#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/engine/database_move.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/engine/promotion.h"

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

void MultiExec::refuse(const Request& request, std::string_view refusal) {
  client_.transaction->failed = true;
  if (is_exec(request))
    return end("EXECABORT Transaction discarded because of: " + reason_in(refusal));
  connection_.replies().tail().append(refusal);
}

void MultiExec::queue(const Request& request) {
  Transaction& transaction = *client_.transaction;
  ReplyWriter reply(connection_.replies().tail(), client_.protocol);
  if (request.spec->code == CommandCode::watch) {
    reply.error("ERR WATCH inside MULTI is not allowed");
  } else if (!is_queued(*request.spec)) {
    connection_.run_here(request);
  } else if (!may_be_queued(*request.spec)) {
    transaction.failed = true;
    reply.error("ERR Command not allowed inside a transaction");
  } else if (env_.cluster().view().promotion() == cluster::Promotion::written &&
             is_demotion_by_sentinel(client_, *request.spec, request.args)) {
    // A Sentinel's demotion is refused when it is queued, so that EXEC aborts. Otherwise the other
    // commands of that transaction would run, and disconnect all clients.
    transaction.failed = true;
    reply.error(refuse_demotion(client_));
  } else if (request.spec->has(command_flag::kWrite) && !env_.clustered() &&
             env_.runner().refuses_write(request, reply)) {
    transaction.failed = true;
  } else {
    transaction.commands.add(request);
    reply.raw(reply::kQueued);
    if (request.spec->code == CommandCode::select) {  // The keys of later commands depend on it.
      client_.db = selected_database(env_, client_, request.args[1]).value_or(client_.db);
    }
  }
}

bool MultiExec::seal(AccessControl& access) {
  if (client_.transaction->failed) {
    end("EXECABORT Transaction discarded because of previous errors.");
    return false;
  }
  client_.transaction->commands.seal();
  client_.db = client_.transaction->db;
  const std::string denial = denial_of_queued(access);
  if (!denial.empty()) end("EXECABORT Transaction discarded because of: " + denial);
  return denial.empty();
}

MultiExec::Locks MultiExec::locks_for(const ExecRequest& whole) const {
  // A script may use keys that it does not declare. In two cases these are all in one slot: a
  // cluster stores each database other than 0 in one slot, and `cluster-enabled yes` confines a
  // script to one slot. The second rule does not bind the scripts that a Redis master propagates.
  const bool colocated =
      env_.clustered() && !client_.is_internal && (client_.db != 0 || env_.settings().redirects);
  const bool uses_any_keys = whole.request().has_scripts && !colocated;
  // An EXEC that names keys is sent to their leader. It needs no locks for its scripts, because the
  // leader first runs them speculatively, and undoes them if that fails (speculation.h).
  const bool is_routed = env_.clustered() && !whole.request().keys.empty();
  // Speculation is not allowed in two cases. If the client watches a missing key, an undone attempt
  // that created the key would count as a change. If the client is internal, the leader would not
  // know that, and a replica of a Redis master would refuse the writes of that master's script.
  const bool cannot_speculate =
      env_.clustered() && whole.request().has_scripts &&
      (client_.is_internal || std::ranges::any_of(client_.watched, was_absent));
  if (!whole.is_about_all() && !cannot_speculate && (!uses_any_keys || is_routed))
    return Locks::none;
  const bool locks_any_keys =
      uses_any_keys || whole.locks_matches() || env_.placement().is_changing() || !env_.clustered();
  return locks_any_keys ? Locks::any_keys : Locks::named_keys;
}

void MultiExec::note_started(const ExecRequest& whole, const Request& exec,
                             SpanningWrites& spanning_writes) {
  if (whole.may_write()) spanning_writes.note(whole.request());
  const RequestCopies& commands = client_.transaction->commands;
  for (size_t i = 0; client_.tracking != nullptr && i < commands.size(); ++i) {
    Request command = commands.request(i);
    command.origin = exec.origin;
    env_.tracking().remember(client_, command);
  }
  end({});
}

// Returns the error for the first queued command that may no longer run, or an empty string. The
// role and the permissions may have changed since the commands were queued.
std::string MultiExec::denial_of_queued(AccessControl& access) {
  const RequestCopies& queued = client_.transaction->commands;
  std::string denial;
  const bool may_refuse = env_.role().refuses_some() && !client_.is_internal;
  for (size_t i = 0; may_refuse && i < queued.size() && denial.empty(); ++i) {
    denial = env_.role().refusal_of(*queued.request(i).spec);
  }
  for (size_t i = 0; client_.restricted_as != 0 && i < queued.size() && denial.empty(); ++i) {
    denial = access.denial_of(client_, queued.request(i));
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
    connection_.reply_error(error);
    env_.statistics().count_error(error);
    client_.db = client_.transaction->db;
  }
  client_.transaction = nullptr;
  client_.watched.clear();
}

}  // namespace quorate::redis
