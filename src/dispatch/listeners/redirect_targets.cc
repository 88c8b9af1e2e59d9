#include "quorate/dispatch/listeners/redirect_targets.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/listeners/tracking.h"
#include "quorate/engine/shard_env.h"
#include "quorate/runtime/join.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kRedirectTimeoutUs = 1'000'000;
constexpr uint64_t kRedirectRetryUs = 1'000'000;

struct RedirectLookup {
  static constexpr auto kService = cluster::PeerService::redirected_invalidation;
  using Response = unsigned;  // the client's shard + 1, or 0 if the node has no such client

  uint64_t client = 0;

  void fields(this auto& self, auto& io) { io(self.client); }
};

struct RedirectedInvalidation : RedirectLookup {
  unsigned shard = 0;
  std::vector<std::string_view> names = {};

  void fields(this auto& self, auto& io) { io(self.client, self.shard, wire::rest(self.names)); }
};

}  // namespace

void RedirectTargets::serve(cluster::PeerCalls& calls) {
  calls.serve<RedirectLookup, RedirectedInvalidation>(
      [this]<class Message>(const object::NodeId&, const Message& request, auto reply) {
        if constexpr (std::same_as<Message, RedirectLookup>) {
          find_here(request.client,
                    [reply](const auto& target) { reply(target ? target->shard + 1 : 0); });
        } else if (request.shard < env_.shards()) {
          send_here(request.client, request.shard, request.names,
                    [reply, shard = request.shard](bool exists) { reply(exists ? shard + 1 : 0); });
        }
      });
}

// ---- finding a client

void RedirectTargets::find(uint64_t client, Found found) {
  find_here(client, [this, client, found = std::move(found)](std::optional<RedirectTarget> target) {
    if (target || !env_.clustered()) return found(target);
    find_elsewhere(client, found);
  });
}

void RedirectTargets::find_here(uint64_t client, Found found) {
  env_.on_every_shard<bool>(
      [client](ShardEnv& each) { return each.clients().pin(client); },
      [client, found = std::move(found)](const std::vector<bool>& has) {
        const auto owner = std::ranges::find(has, true);
        if (owner == has.end()) return found(std::nullopt);
        found(RedirectTarget{client, {}, static_cast<unsigned>(owner - has.begin())});
      });
}

void RedirectTargets::find_elsewhere(uint64_t client, Found found) {
  const auto report_once =
      [once = std::make_shared<Found>(std::move(found))](std::optional<RedirectTarget> target) {
        if (*once) std::exchange(*once, nullptr)(target);
      };
  const runtime::Join lookups;
  coordinator::ShardCluster& cluster = *env_.shard_cluster();
  const auto view = cluster.view();
  for (const auto& member : view->members()) {
    if (member.id == view->self_id() || !member.responds()) continue;
    cluster.calls().call(
        member.id, RedirectLookup{client}, cluster::CallTimeout::while_healthy(kRedirectTimeoutUs),
        [=, node = member.id, ended = lookups.expect()](cluster::CallResult<unsigned> shard) {
          if (shard.value_or(0) != 0) report_once(RedirectTarget{client, node, *shard - 1});
          ended();
        });
  }
  lookups.then([report_once] { report_once(std::nullopt); });
}

// ---- invalidations

void RedirectTargets::send(uint64_t source, const RedirectTarget& target, Names names) {
  if (target.node) return send_elsewhere(source, target, names);
  send_here(target.client, target.shard, names, [this, source](bool exists) {
    if (!exists) tracking_.local().redirect_broken(source);
  });
}

void RedirectTargets::send_here(uint64_t client, unsigned shard, Names names,
                                std::function<void(bool)> done) {
  if (shard == env_.shard()) return done(tracking_.local().send_redirected(client, names));
  tracking_.post(shard, [&origin = env_.loop(), client, done = std::move(done),
                         kept = std::vector<std::string>(names.begin(), names.end())](
                            Tracking& there) mutable {
    const std::vector<std::string_view> views(kept.begin(), kept.end());
    const bool exists = there.send_redirected(client, views);
    origin.post([done = std::move(done), exists] { done(exists); });
  });
}

void RedirectTargets::send_elsewhere(uint64_t source, const RedirectTarget& target, Names names) {
  if (unconfirmed_.contains(source)) return;  // All keys are about to be invalidated.
  const object::NodeId node = target.node.value_or(object::NodeId());
  coordinator::ShardCluster& cluster = *env_.shard_cluster();
  if (cluster.view()->find(node) == cluster::ClusterView::kNobody) {
    return tracking_.local().redirect_broken(source);
  }
  const RedirectedInvalidation request{{target.client}, target.shard, {names.begin(), names.end()}};
  cluster.calls().call(node, request, kRedirectTimeoutUs,
                       [this, source](cluster::CallResult<unsigned> shard) {
                         if (!shard) return invalidate_all_later(source);
                         if (*shard == 0) tracking_.local().redirect_broken(source);
                       });
}

void RedirectTargets::invalidate_all_later(uint64_t source) {
  if (!unconfirmed_.insert(source).second) return;
  env_.run_after(kRedirectRetryUs, [this, source] {
    unconfirmed_.erase(source);
    const ClientState* const client = env_.clients().state_of(source);
    if (client == nullptr || client->tracking == nullptr) return;
    const RedirectTarget& target = client->tracking->redirect;
    if (target.client != 0) send(source, target, {});
  });
}

}  // namespace quorate::redis
