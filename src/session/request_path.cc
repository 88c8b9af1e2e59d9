#include "quorate/session/request_path.h"

#include <algorithm>
#include <memory>

#include "quorate/dispatch/colocation/spanning_writes.h"
#include "quorate/dispatch/listeners/tracking.h"
#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/dispatch/routing/sort_script.h"
#include "quorate/engine/dispatch_env.h"

#include "session/blocking/blocking_pop.h"
#include "session/connection/client_user.h"
#include "session/multi_exec.h"
#include "session/routing/keyless_request.h"

namespace quorate::redis {

RequestPath::RequestPath(Connection& connection, const Services& services)
    : connection_(connection),
      env_(connection.env()),
      client_(connection.client()),
      services_(services) {}

// The origin identifies the client to CLIENT TRACKING. A script whose reads are to be tracked gets
// origin_of_script() instead of the client's usual origin. So does an EXEC with such a script, or
// with a script and a CLIENT CACHING, because all commands of a transaction share one origin.
uint64_t RequestPath::tracking_origin(const Request& request) const {
  if (request.spec == nullptr) return client_.origin;
  bool is_wanted = wants_next_reads(*client_.tracking);
  bool has_scripts = runs_script(*request.spec);
  if (client_.transaction != nullptr && request.spec->code == CommandCode::exec) {
    for (const Request& queued : client_.transaction->commands.requests()) {
      const CommandSpec& spec = *queued.spec;
      is_wanted = is_wanted || spec.code == CommandCode::client_caching;
      has_scripts = has_scripts || runs_script(spec);
    }
  }
  return is_wanted && has_scripts ? env_.tracking().origin_of_script(client_) : client_.origin;
}

Dispatch RequestPath::run(const Request& request) {
  if (!is_ready_to_check(request)) return Dispatch::stop;
  if (client_.transaction != nullptr) [[unlikely]]
    return run_in_multi(request);
  if (!check(request, connection_.replies().tail())) return Dispatch::go_on;
  if (!passes_pause(request, request.spec->may_write())) return Dispatch::stop;
  if (env_.placement().is_changing()) [[unlikely]] {
    if (const auto next = services_.gate.intercept(connection_, request)) return *next;
  }
  const Dispatch next = start(request);
  if (request.keys.size() > 1 && next != Dispatch::stop) services_.spanning_writes.note(request);
  return next;
}

void RequestPath::run_malformed(const Request& request) {
  if (check(request, connection_.replies().tail())) connection_.run_here(request);
}

// ---- check

// Returns false, and blocks the connection, in two cases: this node is still fetching the current
// ACL users and other definitions, or the client uses CLIENT TRACKING and the other nodes do not
// yet send this node the invalidations for the request.
bool RequestPath::is_ready_to_check(const Request& request) {
  if (services_.definitions.is_running() && needs_definitions(request, client_)) [[unlikely]] {
    services_.definitions.hold(connection_);
    return false;
  }
  if (client_.tracking != nullptr && !env_.tracking().covers(request)) [[unlikely]] {
    connection_.block();
    env_.tracking().cover_all([self = connection_.shared_from_this()] { self->unblock(); });
    return false;
  }
  return true;
}

// Returns false, and writes the error to `out`, if the client may not run the request.
bool RequestPath::check(const Request& request, OutputBuffer& out) {
  if (request.spec != nullptr && request.spec->arity_fits(request.args.size()) &&
      client_.restricted_as == 0 && !request.spec->has(command_flag::kProtected) &&
      !env_.availability().refuses_some() && client_.topics == nullptr) [[likely]] {
    return true;
  }
  return passes_checks(env_, services_.access, client_, request, out);
}

// ---- admit

// Returns false, and blocks the connection, during a pause. It does the same for a write if this
// turn of the event loop has already filled its journal batch (TurnLimit).
bool RequestPath::passes_pause(const Request& request, bool writes) {
  if (services_.pause.applies_to(writes) && !is_exempt_from_pause(request)) [[unlikely]] {
    services_.pause.hold(connection_);
    return false;
  }
  if (writes && !services_.turn_limit.has_room()) [[unlikely]] {
    connection_.block();
    services_.turn_limit.wait([self = connection_.shared_from_this()] { self->unblock_at_once(); });
    return false;
  }
  return true;
}

bool RequestPath::is_exempt_from_pause(const Request& request) const {
  if (!services_.pause.exempts(request)) return false;
  if (client_.transaction == nullptr) return true;
  return std::ranges::all_of(client_.transaction->commands.requests(), [&](const Request& queued) {
    return services_.pause.exempts(queued);
  });
}

// ---- start

Dispatch RequestPath::start(const Request& request) {
  const CommandSpec& spec = *request.spec;
  client_.last_command = &spec;
  if (connection_.has_too_much_in_flight()) return Dispatch::stop;
  if (request.keys.empty()) return run_keyless(connection_, router_, request);
  if (is_sort(spec)) [[unlikely]] {
    if (const SortScript script(request, env_); script) return start(script.request());
  }
  if (spec.pops_first || spec.has(command_flag::kBlocking | command_flag::kMigrates)) [[unlikely]] {
    if (!spec.has(command_flag::kMigrates)) {
      return BlockingPop::dispatch({connection_, router_, services_.pause, services_.access,
                                    services_.key_mover, services_.parking, blocking_pop_},
                                   request);
    }
    Request without_keys = request;
    without_keys.keys = {};
    return run_keyless(connection_, router_, without_keys);
  }
  if (env_.clustered()) [[unlikely]]
    return router_.run_in_cluster(request);
  return router_.run_on_lone_node(request);
}

// ---- MULTI

Dispatch RequestPath::run_in_multi(const Request& request) {
  OutputBuffer refusal;
  if (!check(request, refusal)) {
    MultiExec(connection_).refuse(request, refusal.view());
  } else if (!is_exec(request)) {
    MultiExec(connection_).queue(request);
  } else {
    if (exec(request) == Dispatch::stop) return Dispatch::stop;
    ++env_.statistics().calls[request.spec->id];
  }
  return Dispatch::go_on;
}

// The queued commands are admitted and started as one request.
Dispatch RequestPath::exec(const Request& request) {
  MultiExec multi(connection_);
  if (!multi.seal(services_.access)) return Dispatch::go_on;
  const ExecRequest whole(client_, request, env_);
  if (!passes_pause(request, whole.may_write())) return Dispatch::stop;
  if (env_.placement().is_changing()) {
    const bool uses_any_keys = whole.request().has_scripts || whole.is_about_all();
    const auto next = services_.gate.intercept(connection_, whole.request(), uses_any_keys);
    if (next == Dispatch::go_on) multi.end({});
    if (next) return *next;
  }
  if (const MultiExec::Locks locks = multi.locks_for(whole); locks != MultiExec::Locks::none) {
    if (connection_.replies().has_pending()) return Dispatch::stop;
    router_.run_over_shards(whole.request(), locks == MultiExec::Locks::any_keys);
  } else if (start(whole.request()) == Dispatch::stop) {
    return Dispatch::stop;
  }
  multi.note_started(whole, request, services_.spanning_writes);
  return Dispatch::go_on;
}

}  // namespace quorate::redis
