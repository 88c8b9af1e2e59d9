#include "session/routing/keyless_request.h"

#include "quorate/dispatch/messages/outbox.h"
#include "quorate/dispatch/routing/gathered_request.h"
#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/engine/dispatch_env.h"

namespace quorate::redis {
namespace {

// Whether the command may run before earlier replies are complete. Commands about the connection
// itself may. So may MULTI in a cluster, where the Pipeline keeps EXEC behind the earlier requests.
bool may_overtake(const CommandSpec& spec, bool in_cluster) {
  if (spec.group.subject == Subject::transaction) return in_cluster && !spec.may_write();
  return spec.group.subject == Subject::connection && !spec.everywhere;
}

// Whether a command over all keys could miss keys that are moving to other slots after a change of
// the colocation rules. The caller then runs it under the cluster-wide script lock, which stops the
// move. SCAN is exempt, and so are writes that send ordinary requests through internal clients.
bool could_miss_moving_keys(const ShardEnv& env, const CommandSpec& spec) {
  return env.placement().phase() == KeyPlacement::Phase::moving && is_gathered(spec) &&
         spec.gather != Gather::pages && (spec.gather != Gather::by_handler || !spec.may_write());
}

// Runs a script or transaction. If it publishes messages, its reply waits until they are delivered,
// as that of PUBLISH does.
void run_publishing(Connection& connection, const Request& request) {
  Outbox& outbox = connection.env().outbox();
  const uint64_t added = outbox.added_messages();
  OutputBuffer out;
  connection.run_here(request, out);
  if (out.empty()) return;  // The reply is deferred.
  if (outbox.added_messages() == added) return connection.replies().tail().append(out.view());
  outbox.when_delivered(
      [finish = connection.defer(Connection::Messages::behind_reply),
       text = std::string(out.view()),
       copies = outbox.needed_copies(request.quorums)](uint64_t, unsigned nodes) mutable {
        finish([&](ReplyWriter& reply) {
          if (nodes < copies) return reply.error(Outbox::kTooFewCopies);
          reply.raw(text);
        });
      });
}

}  // namespace

Dispatch run_keyless(Connection& connection, RequestRouter& router, const Request& request) {
  const CommandSpec& spec = *request.spec;
  DispatchEnv& env = connection.env();
  ClientState& client = connection.client();
  if (router.counts_receivers(spec)) return router.publish(request);
  if (runs_script(spec) && env.clustered() && !client.is_internal &&
      env.shard_cluster()->view()->has_one_leader()) {
    return router.send_keyless_script(request);
  }
  if (connection.replies().has_pending() && !may_overtake(spec, env.clustered())) {
    return Dispatch::stop;
  }
  const bool stops_moves = could_miss_moving_keys(env, spec);
  if (env.clustered() && is_gathered(spec) && !stops_moves) [[unlikely]] {
    if (spec.has(command_flag::kWrite)) client.written.note_everywhere();
    reply_from_cluster(env, request, &client, connection.defer());
  } else if (spec.changes_unnamed_keys() || stops_moves) {
    Request with_client = request;
    with_client.client = &client;
    router.run_over_shards(with_client, true);
  } else if (may_publish(spec) && !client.is_internal && env.clustered()) {
    if (connection.replies().has_pending()) return Dispatch::stop;
    run_publishing(connection, request);
  } else {
    connection.run_here(request);
  }
  return Dispatch::go_on;
}

}  // namespace quorate::redis
