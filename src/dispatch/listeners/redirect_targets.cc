#include "quorate/dispatch/listeners/redirect_targets.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/listeners/tracking.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/object/codec.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kRedirectTimeoutUs = 1'000'000;
constexpr uint64_t kRedirectRetryUs = 1'000'000;

std::string shard_response(std::optional<unsigned> shard) {
  std::string response;
  object::ByteWriter(response).varint(shard ? *shard + 1 : 0);
  return response;
}

}  // namespace

void RedirectTargets::serve(cluster::PeerCalls& calls) {
  const auto handle = [this](const object::NodeId&, std::string_view body,
                             cluster::PeerCalls::Reply reply) {
    object::ByteReader in(body);
    const uint64_t client = in.varint();
    if (in.finished()) {
      return find_here(client, [reply](const std::optional<RedirectTarget>& target) {
        reply(shard_response(target ? std::optional(target->shard) : std::nullopt));
      });
    }
    const uint64_t number = in.varint();
    std::vector<std::string_view> names;
    while (in.ok() && !in.finished()) names.push_back(in.sized());
    if (!in.ok() || number >= engine_.shards()) return;
    const auto shard = static_cast<unsigned>(number);
    send_here(client, shard, names, [reply, shard](bool exists) {
      reply(shard_response(exists ? std::optional(shard) : std::nullopt));
    });
  };
  calls.serve(cluster::PeerService::redirected_invalidation, handle);
}

// ---- finding a client

void RedirectTargets::find(uint64_t client, Found found) {
  find_here(client, [this, client, found = std::move(found)](std::optional<RedirectTarget> target) {
    if (target || !engine_.clustered()) return found(target);
    find_elsewhere(client, found);
  });
}

void RedirectTargets::find_here(uint64_t client, Found found) {
  engine_.on_every_shard<bool>(
      [client](ShardEngine& each) { return each.clients().pin(client); },
      [client, found = std::move(found)](const std::vector<bool>& has) {
        const auto owner = std::ranges::find(has, true);
        if (owner == has.end()) return found(std::nullopt);
        found(RedirectTarget{client, {}, static_cast<unsigned>(owner - has.begin())});
      });
}

void RedirectTargets::find_elsewhere(uint64_t client, Found found) {
  struct Search {
    Found found;  // null once it has been called
    size_t missing = 1;
  };
  const auto search = std::make_shared<Search>(std::move(found));
  const auto one_ended = [search](std::optional<RedirectTarget> target) {
    const bool is_last = --search->missing == 0;
    if ((target || is_last) && search->found) std::exchange(search->found, nullptr)(target);
  };
  std::string request;
  object::ByteWriter(request).varint(client);
  coordinator::ShardCluster& cluster = *engine_.shard_cluster();
  const auto view = cluster.view();
  for (const auto& member : view->members()) {
    if (member.id == view->self_id() || !member.responds()) continue;
    ++search->missing;
    cluster.calls().call(
        member.id, cluster::PeerService::redirected_invalidation, request,
        cluster::CallTimeout::while_healthy(kRedirectTimeoutUs),
        [one_ended, client, node = member.id](auto response) {
          object::ByteReader in(response.value_or(std::string_view()));
          const uint64_t shard = in.varint();
          if (!in.finished() || shard == 0) return one_ended(std::nullopt);
          one_ended(RedirectTarget{client, node, static_cast<unsigned>(shard - 1)});
        });
  }
  one_ended(std::nullopt);
}

// ---- invalidations

void RedirectTargets::send(uint64_t source, const RedirectTarget& target, Names names) {
  if (target.node) return send_elsewhere(source, target, names);
  send_here(target.client, target.shard, names, [this, source](bool exists) {
    if (!exists) engine_.tracking().redirect_broken(source);
  });
}

void RedirectTargets::send_here(uint64_t client, unsigned shard, Names names,
                                std::function<void(bool)> done) {
  const ShardHandle target = engine_.engine(shard);
  if (target.is_own()) return done(engine_.tracking().send_redirected(client, names));
  target.post(
      [&origin = engine_.loop(), client, done = std::move(done),
       kept = std::vector<std::string>(names.begin(), names.end())](ShardEngine& there) mutable {
        const std::vector<std::string_view> views(kept.begin(), kept.end());
        const bool exists = there.tracking().send_redirected(client, views);
        origin.post([done = std::move(done), exists] { done(exists); });
      });
}

void RedirectTargets::send_elsewhere(uint64_t source, const RedirectTarget& target, Names names) {
  if (unconfirmed_.contains(source)) return;  // All keys are about to be invalidated.
  const object::NodeId node = target.node.value_or(object::NodeId());
  coordinator::ShardCluster& cluster = *engine_.shard_cluster();
  if (cluster.view()->find(node) == cluster::ClusterView::kNobody) {
    return engine_.tracking().redirect_broken(source);
  }
  std::string request;
  object::ByteWriter out(request);
  out.varint(target.client);
  out.varint(target.shard);
  for (const std::string_view name : names) out.sized(name);
  cluster.calls().call(node, cluster::PeerService::redirected_invalidation, request,
                       kRedirectTimeoutUs, [this, source](cluster::PeerCalls::Response response) {
                         if (!response) return invalidate_all_later(source);
                         if (*response != shard_response(std::nullopt)) return;
                         engine_.tracking().redirect_broken(source);
                       });
}

void RedirectTargets::invalidate_all_later(uint64_t source) {
  if (!unconfirmed_.insert(source).second) return;
  engine_.run_after(kRedirectRetryUs, [this, source] {
    unconfirmed_.erase(source);
    const ClientState* const client = engine_.clients().state_of(source);
    if (client == nullptr || client->tracking == nullptr) return;
    const RedirectTarget& target = client->tracking->redirect;
    if (target.client != 0) send(source, target, {});
  });
}

}  // namespace quorate::redis
