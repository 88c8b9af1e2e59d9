#include "quorate/session/request_path.h"

#include <functional>
#include <memory>
#include <optional>
#include <utility>

#include "quorate/dispatch/colocation/spanning_writes.h"
#include "quorate/dispatch/listeners/tracking.h"
#include "quorate/dispatch/routing/command_runner.h"
#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/dispatch/routing/sort_script.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/session/session_table.h"

#include "session/blocking_pop.h"
#include "session/client_user.h"
#include "session/keyless_request.h"
#include "session/multi_exec.h"

namespace quorate::redis {

RequestPath::RequestPath(Session& session, ShardEngine& engine, ClientState& client)
    : session_(session),
      engine_(engine),
      table_(engine.sessions()),
      runner_(engine.runner()),
      client_(client) {}

// A transaction has one origin for all its commands. If it has a CLIENT CACHING, that may ask for
// the reads of a later script.
uint64_t RequestPath::tracking_origin(const Request& request) const {
  if (request.spec == nullptr) return client_.origin;
  bool is_wanted = wants_next_reads(*client_.tracking);
  bool has_scripts = runs_script(*request.spec);
  if (client_.transaction != nullptr && request.spec->code == CommandCode::exec) {
    const RequestCopies& queued = client_.transaction->commands;
    for (size_t i = 0; i < queued.size(); ++i) {
      const CommandSpec& spec = *queued.request(i).spec;
      is_wanted = is_wanted || spec.code == CommandCode::client_caching;
      has_scripts = has_scripts || runs_script(spec);
    }
  }
  return is_wanted && has_scripts ? engine_.tracking().origin_of_script(client_) : client_.origin;
}

Dispatch RequestPath::run(const Request& request) {
  if (table_.definitions().is_running() && needs_definitions(request, client_)) [[unlikely]] {
    session_.block();
    table_.definitions().add(session_.shared_from_this());
    return Dispatch::stop;
  }
  if (client_.tracking != nullptr && !engine_.tracking().covers(request)) [[unlikely]] {
    session_.block();
    engine_.tracking().cover_all([self = session_.shared_from_this()] { self->unblock(); });
    return Dispatch::stop;
  }
  if (client_.transaction != nullptr) [[unlikely]]
    return MultiExec(session_).run(request);
  if (!check(request, session_.replies().tail())) return Dispatch::go_on;
  if (!passes_pause(request, request.spec->may_write())) return Dispatch::stop;
  if (engine_.placement().is_changing()) [[unlikely]] {
    if (const std::optional<Dispatch> next = table_.gate().intercept(session_, request))
      return *next;
  }
  const Dispatch next = run_admitted(request);
  if (request.keys.size() > 1 && next != Dispatch::stop) engine_.spanning_writes().note(request);
  return next;
}

bool RequestPath::is_exempt_from_pause(const Request& request) const {
  if (!table_.pause().exempts(request)) return false;
  if (client_.transaction == nullptr) return true;
  const RequestCopies& queued = client_.transaction->commands;
  for (size_t i = 0; i < queued.size(); ++i) {
    if (!table_.pause().exempts(queued.request(i))) return false;
  }
  return true;
}

bool RequestPath::passes_pause(const Request& request, bool writes) {
  if (table_.pause().applies_to(writes) && !is_exempt_from_pause(request)) [[unlikely]] {
    session_.block();
    table_.pause().add(session_.shared_from_this());
    return false;
  }
  if (writes && !table_.turn_limit().has_room()) [[unlikely]] {
    session_.wait_for_turn();
    return false;
  }
  return true;
}

Dispatch RequestPath::run_admitted(const Request& request) {
  client_.last_command = request.spec;
  if (session_.has_too_much_in_flight()) return Dispatch::stop;
  if (request.keys.empty()) return run_keyless(session_, request);
  if (is_sort(*request.spec)) [[unlikely]] {
    if (const SortScript script(request, engine_); script) return run_admitted(script.request());
  }
  if (request.spec->pops_first ||
      request.spec->has(command_flag::kBlocking | command_flag::kMigrates)) [[unlikely]] {
    if (!request.spec->has(command_flag::kMigrates))
      return BlockingPop::dispatch(session_, request);
    Request without_keys = request;
    without_keys.keys = {};
    return run_keyless(session_, without_keys);
  }
  if (engine_.clustered()) [[unlikely]]
    return session_.router().run_in_cluster(request);
  return session_.router().run_on_lone_node(request);
}

bool RequestPath::check(const Request& request, OutputBuffer& out) {
  if (request.spec != nullptr && request.spec->arity_fits(request.args.size()) &&
      client_.restricted_as == 0 && !request.spec->has(command_flag::kProtected) &&
      !engine_.availability().refuses_some() && client_.topics == nullptr) [[likely]] {
    return true;
  }
  return passes_checks(engine_, client_, request, out);
}

void RequestPath::run_here(const Request& request, OutputBuffer& out) {
  std::function<Finish()> deferred;
  if (request.keys.empty() || request.spec->has(command_flag::kNoMandatoryKeys)) {
    deferred = [this, reads = client_.tracking != nullptr && runs_script(*request.spec)] {
      return counting_errors(
          session_.defer(reads ? Session::Messages::behind_reply : Session::Messages::at_once));
    };
  }
  const bool writes = request.spec->may_write();
  if (writes) runner_.prepare_journal(request);
  if (session_.limits().enabled()) [[unlikely]] {
    session_.limits().run_within_limits(request, out, std::move(deferred));
  } else {
    runner_.run(request, out, &client_, std::move(deferred));
  }
  if (writes) client_.written.note_everywhere();  // This matters once the node has peers.
  if (writes || (engine_.coordinator().syncs_always() && request.spec->uses_data())) {
    session_.hold_replies_until(engine_.store().journal().end_position());
  }
  if (request.spec->has(command_flag::kNoAuth)) session_.update_limits();
}

// Counts the error if the deferred reply is one. CommandRunner counts those of immediate replies.
Finish RequestPath::counting_errors(Finish finish) {
  return [self = session_.shared_from_this(), finish = std::make_shared<Finish>(std::move(finish))](
             const std::function<void(ReplyWriter&)>& write) {
    (*finish)([&](ReplyWriter& reply) {
      const size_t begin = reply.buffer().size();
      write(reply);
      const std::string_view text = reply.buffer().view().substr(begin);
      if (text.starts_with('-') && !is_cluster_error(code_in_reply(text)))
        self->engine().statistics().count_error(text.substr(1));
    });
  };
}

}  // namespace quorate::redis
