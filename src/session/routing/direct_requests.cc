#include "session/routing/direct_requests.h"

#include <algorithm>
#include <string>
#include <utility>

#include "quorate/dispatch/messages/turn_effects.h"
#include "quorate/dispatch/routing/command_runner.h"
#include "quorate/dispatch/routing/commit_wait.h"
#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/dispatch/routing/peer_requests.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/protocol/resp/error_reply.h"

namespace quorate::redis {

// A read needs the leader lease. A write does not, because its commit proves that it has read
// current values; a write without the lease that changes nothing is repeated after a quorum read. A
// write that may publish messages must not run twice, so it needs the lease too.
bool DirectRequests::admits(const Request& request) {
  using Need = coordinator::Admission::Need;
  const CommandSpec& spec = *request.spec;
  if (!request.quorums.empty() || request.has_scripts || spec.transfers_value ||
      env_.placement().refuses(request)) {
    return false;
  }
  if (spec.may_write()) env_.runner().prepare_journal(request);
  coordinator::Admission& admission = env_.shard_cluster()->admission();
  const auto passes = [&](const object::Key& key) { return admission.pass(key, Need::change, {}); };
  const bool needs_lease = !spec.may_write() || may_publish(spec);
  return std::ranges::all_of(request.keys, passes) && (!needs_lease || is_leased(request));
}

bool DirectRequests::may_need_retry(const Request& request) const {
  return !request.spec->may_write() && !runs_script(*request.spec) &&
         may_read_uncommitted(env_, request);
}

bool DirectRequests::is_leased(const Request& request) const {
  const coordinator::Admission& admission = env_.shard_cluster()->admission();
  return std::ranges::all_of(request.keys, [&](const object::Key& key) {
    return admission.is_current(key, coordinator::Admission::Certainty::to_read_after_commit);
  });
}

DirectRequests::Outcome DirectRequests::run(Connection& connection, const Request& request,
                                            PendingReply& place, size_t& unanswered,
                                            std::function<Finish()> defer) {
  const CommandSpec& spec = *request.spec;
  Commit& commit = commit_for(request.keys[0].slot);
  TurnEffects& effects = env_.effects();
  const uint64_t position = env_.store().journal().end_position(), published = effects.published();
  const size_t begin = commit.bytes.size();
  if (may_publish(spec)) effects.set_request(&request);
  env_.runner().run(request, commit.bytes, nullptr, std::move(defer));
  effects.set_request(nullptr);
  if (connection.is_blocked()) return Outcome::deferred;

  // A longer journal alone does not prove a write, because a read may remove an expired key.
  const bool has_written = spec.may_write() && env_.store().journal().end_position() != position;
  if (!has_written && (asks_for_retry(code_in_reply(commit.bytes.view().substr(begin))) ||
                       (!may_publish(spec) && !is_leased(request)))) {
    commit.bytes.truncate(begin);
    return Outcome::no_effect;
  }
  const ReplyBasis basis{spec.may_write(), !has_written && may_read_uncommitted(env_, request),
                         spec.has(command_flag::kNoMandatoryKeys)};
  Reply& reply = commit.replies.emplace_back(Client(), &place, commit.bytes.size(), basis,
                                             effects.published() != published);
  if (std::exchange(commit.last_connection, &connection) != &connection)
    reply.client = {connection.shared_from_this(), &unanswered};
  return Outcome::ran;
}

DirectRequests::Commit& DirectRequests::commit_for(uint16_t slot) {
  constexpr size_t kUsualReplies = 64;
  const coordinator::ReplicaSets sets = awaited_replica_sets(env_, slot);
  for (const std::unique_ptr<Commit>& commit : open_) {
    if (commit->sets == sets) return *commit;
  }
  Commit& commit = *open_.emplace_back(std::make_unique<Commit>());
  commit.sets = sets;
  commit.start = CommitStart::now(env_);
  commit.effect_failures = env_.effects().failures();
  commit.replies.reserve(kUsualReplies);
  return commit;
}

void DirectRequests::end_turn() {
  for (std::unique_ptr<Commit>& commit : open_) {
    commit->end = env_.store().journal().end_position();
    const coordinator::ReplicaSets sets =
        env_.effects().has_unopened() ? coordinator::kAllReplicaSets : commit->sets;
    env_.scheduler().after_turn_in(sets, [this, ended = std::move(commit)] { release(*ended); });
  }
  open_.clear();
}

void DirectRequests::release(const Commit& commit) {
  CommitOutcome outcome;
  outcome.note_timeouts(env_, commit.start, commit.end, commit.sets);
  size_t begin = 0, owner = 0;
  for (size_t i = 0; i < commit.replies.size(); ++i) {
    const Reply& reply = commit.replies[i];
    if (reply.client.connection != nullptr) owner = i;
    const Client& client = commit.replies[owner].client;
    std::string_view text = commit.bytes.view().substr(begin, reply.end - begin);
    begin = reply.end;
    if (!outcome.is_certain()) text = outcome.final_reply(text, reply.basis);
    if (reply.has_published) {
      release_after_messages(commit, client, *reply.place, text);
    } else {
      client.deliver(*reply.place, text);
    }
  }
}

// Holds the reply until the messages that its request has published are delivered, so that the
// client's next PUBLISH cannot overtake them on another node.
void DirectRequests::release_after_messages(const Commit& commit, const Client& client,
                                            PendingReply& place, std::string_view reply) {
  TurnEffects& effects = env_.effects();
  effects.when_delivered(
      [&effects, &place, failures = commit.effect_failures, client, text = std::string(reply)] {
        client.deliver(place, effects.failures() == failures ? text : kUncertainWrite);
      });
}

}  // namespace quorate::redis
