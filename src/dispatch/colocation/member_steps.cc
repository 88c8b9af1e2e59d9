#include "dispatch/colocation/member_steps.h"

#include <algorithm>
#include <utility>

#include "quorate/coordinator/locks/slot_lock.h"
#include "quorate/dispatch/routing/node_requests.h"
#include "quorate/dispatch/transactions/transaction_participant.h"
#include "quorate/engine/ask_control.h"
#include "quorate/engine/dispatch_env.h"

#include "dispatch/transactions/transaction_branch.h"

namespace quorate::redis {
namespace {

using cluster::Colocation;
using runtime::Async;

constexpr std::string_view kStepConfirmed = "1";
constexpr uint64_t kSealTimeoutUs = 500'000, kStepTimeoutUs = 2'000'000;

struct MemberStepRequest {
  static constexpr auto kService = cluster::PeerService::colocation;
  using Response = wire::Bytes;  // kStepConfirmed if all shards have taken the step

  MemberStep step = MemberStep::learn;
  uint64_t members = 0;  // the number of members that the sender knows
  std::string state;     // Colocation::encode()

  void fields(this auto& self, auto& io) {
    io(wire::up_to(self.step, MemberStep::sync), self.members, wire::rest(self.state));
  }
};

Async<void> report_step(Async<bool> step, Continuation<bool> done) {
  const bool is_taken = co_await step;
  done(is_taken);
}

}  // namespace

// Serves the steps that other nodes request. A step is confirmed only if the sender knows as many
// members as this node, because a sender that knows fewer has left out a new member.
void MemberSteps::serve(cluster::PeerCalls& calls) {
  calls.serve<MemberStepRequest>([this](const object::NodeId&, const auto& request, auto reply) {
    auto state = Colocation::decode(request.state);
    if (!state || env_.availability().recovering()) return reply({});
    const auto respond = [this, reply, members = request.members](bool is_taken) {
      const bool knows_all = members == env_.cluster().view().members().size();
      reply({is_taken && knows_all ? kStepConfirmed : ""});
    };
    env_.coroutines().start(report_step(take_on_node(request.step, *std::move(state)), respond));
  });
}

Async<bool> MemberSteps::take_everywhere(MemberStep step, Colocation state) {
  const MemberStepRequest request{step, env_.cluster().view().members().size(), state.encode()};
  const NodeCalls calls =
      call_other_nodes(env_, MemberStepRequest::kService, wire::encode(request), kStepTimeoutUs);
  const bool is_taken_here = co_await take_on_node(step, std::move(state));
  const NodeResponses responses = co_await calls.all();
  const auto confirmations = std::ranges::count(responses, kStepConfirmed, &NodeResponse::bytes);
  const cluster::ClusterView& view = env_.cluster().view();
  const auto missing = std::ssize(view.members()) - confirmations - (is_taken_here ? 1 : 0);
  if (step != MemberStep::sync) co_return missing == 0;
  const bool have_all_responding = is_taken_here && confirmations == std::ssize(responses);
  co_return have_all_responding ||
      2 * missing < std::min<int64_t>(view.quorum().replicas, std::ssize(view.members()));
}

// Runs the step on all shards of this node. It first stores `state` on disk if that is newer, and
// always for a drain: gossip may have brought the state without storing it, and the node must still
// refuse requests for the old slots after a crash.
Async<bool> MemberSteps::take_on_node(MemberStep step, Colocation state) {
  if (step == MemberStep::drain || state.version() > env_.placement().state().version()) {
    const runtime::Future<runtime::Status> storing(env_.loop());
    change_settings(
        env_, [setting = state.setting()](const auto&) { return std::vector{setting}; },
        storing.setter());
    const runtime::Status stored = co_await storing;
    if (!stored) co_return false;
  }
  runtime::Future<std::vector<bool>> taken(env_.loop());
  taken.set_after(kStepTimeoutUs, std::vector<bool>(1, false));
  env_.on_every_shard_async<bool>(
      [all = all_, step, version = state.version()](DispatchEnv& shard, Continuation<bool> done) {
        shard.coroutines().start(
            report_step(all.of(shard).steps().take_on_shard(step, version), std::move(done)));
      },
      taken.setter(), ShardEnv::Shows::statistics);
  const std::vector<bool> shards = co_await taken;
  co_return std::ranges::count(shards, false) == 0;
}

Async<bool> MemberSteps::take_on_shard(MemberStep step, uint64_t version) {
  if (step == MemberStep::learn) co_return true;
  if (step == MemberStep::sync) {
    const runtime::Future<bool> synced(env_.loop());
    env_.store().syncs().when_synced(env_.store().journal().end_position(),
                                     std::bind_front(synced.setter(), true));
    co_return co_await synced;
  }
  const Colocation& state = env_.placement().state();
  if (state.version() != version || state.stage != Colocation::Stage::closed) co_return false;
  if (step == MemberStep::drain) co_return co_await drain_();
  co_return co_await seal();
}

// Refuses further requests for the old slots, and waits for those that still hold locks. Such
// requests can remain after the drain, which does not see connections that have closed.
Async<bool> MemberSteps::seal() {
  env_.placement().advance_to(KeyPlacement::Phase::sealed);
  if (env_.clustered()) {
    std::optional<uint64_t> last_turn;
    Async<bool> settling =
        env_.conditions().until([&] { return has_settled_old_slots(last_turn); }, kSealTimeoutUs);
    co_return co_await settling;
  }
  const runtime::Future<bool> locked(env_.loop());
  const auto all_slots = std::make_shared<coordinator::SlotLock>(env_.scheduler());
  all_slots->take(false, [set = locked.setter()](const auto&, const auto&) { set(true); });
  co_await locked;
  all_slots->end();
  co_return true;
}

// Whether all writes to the old slots have reached their replicas, so that no late one can bring a
// moved key back. Once no transaction can write there any more, `last_turn` is set to the last turn
// (unit of replication) that must arrive.
bool MemberSteps::has_settled_old_slots(std::optional<uint64_t>& last_turn) const {
  const coordinator::Replicator& replicator = env_.shard_cluster()->replicator();
  const auto is_obsolete = [this](const object::Key& key) {
    return env_.placement().is_obsolete(key);
  };
  const auto may_change_old_copy = [&](const auto& of) {
    return of.second->protocol == TransactionBranch::Protocol::loose ||
           std::ranges::any_of(of.second->named_keys, is_obsolete);
  };
  if (!last_turn) {
    const TransactionParticipant& participant = env_.participant();
    if (participant.is_recovering() ||
        std::ranges::any_of(participant.branches(), may_change_old_copy))
      return false;
    last_turn = replicator.turn_of_last_change();
  }
  const auto is_behind = [&](const cluster::ClusterView::Node& member) {
    return member.status == cluster::MemberStatus::normal && replicator.behind(member.id);
  };
  return replicator.has_delivered(*last_turn) &&
         std::ranges::none_of(env_.cluster().view().members(), is_behind);
}

}  // namespace quorate::redis
