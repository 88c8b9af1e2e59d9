#include "quorate/dispatch/listeners/peer_key_waits.h"

#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/listeners/key_waits.h"
#include "quorate/engine/shard_env.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kResponseTimeoutUs = 1'000'000;
constexpr uint64_t kWaitUs = 5'000'000;
constexpr uint64_t kRetryAfterFailureUs = 100'000;

}  // namespace

struct PeerKeyWaits::WaitRequest {
  static constexpr auto kService = cluster::PeerService::key_wait;
  using Response = bool;  // whether it is accepted

  Kind kind = Kind::wait;
  uint64_t id = 0;
  storage::ElementType type = storage::ElementType::list;
  uint64_t since_ms = 0;
  wire::KeyName key;
  uint64_t needed = 1;

  void fields(this auto& self, auto& io) {
    io(self.kind, self.id, self.type, self.key.location, self.since_ms);
    if (self.kind == Kind::wait_for_many) io(self.needed);
    io(wire::rest(self.key.name));
  }
};

PeerKeyWaits::PeerKeyWaits(ShardEnv& env, KeyWaits& key_waits, cluster::PeerCalls& calls)
    : env_(env), key_waits_(key_waits), calls_(calls), next_id_(env.random().next() >> 1) {
  calls.serve<WaitRequest>([this](const object::NodeId& from, const WaitRequest& request,
                                  auto reply) { reply(serve(from, request)); });
}

void PeerKeyWaits::send(const object::NodeId& node, const WaitRequest& request, Done accepted) {
  calls_.call(node, request, cluster::CallTimeout::while_healthy(kResponseTimeoutUs),
              [accepted = std::move(accepted)](cluster::CallResult<bool> response) mutable {
                accepted(response.value_or(false));
              });
}

void PeerKeyWaits::wait(const object::NodeId& node, const object::Key& key,
                        storage::ElementType type, uint64_t since_ms, Done done, uint64_t needed) {
  const uint64_t id = next_id_++;
  waits_.emplace(id, Wait{node, key.slot, std::move(done)});
  const Kind kind = needed > 1 ? Kind::wait_for_many : Kind::wait;
  send(node, {kind, id, type, since_ms, wire::KeyName::of(key), needed}, [this, id](bool accepted) {
    if (!accepted) env_.run_after(kRetryAfterFailureUs, [this, id] { end(id, false); });
  });
  env_.run_after(kWaitUs, [this, id] { end(id, false); });
}

void PeerKeyWaits::wake_next(const object::NodeId& node, const object::Key& key) {
  send(node, {.kind = Kind::wake_next, .key = wire::KeyName::of(key)}, [](bool) {});
}

void PeerKeyWaits::follow(const cluster::ClusterView& view) {
  std::vector<uint64_t> elsewhere;
  for (const auto& [id, wait] : waits_) {
    const auto place = view.leader(wait.slot);
    const bool stays = place != cluster::ClusterView::kNobody && view.member(place).id == wait.node;
    if (!stays) elsewhere.push_back(id);
  }
  for (const uint64_t id : elsewhere) end(id, false);
}

bool PeerKeyWaits::end(uint64_t id, bool filled) {
  const auto at = waits_.find(id);
  if (at == waits_.end()) return false;
  Done done = std::move(at->second.done);
  waits_.erase(at);
  done(filled);
  return true;
}

bool PeerKeyWaits::serve(const object::NodeId& from, const WaitRequest& request) {
  if (request.kind == Kind::filled) return end(request.id, true);
  const object::Key key = request.key.key(env_.hash_seed());
  if (key.db >= env_.settings().databases || !env_.store().shape().owns(key.slot)) return false;
  if (request.kind == Kind::wait || request.kind == Kind::wait_for_many) {
    add_waiter(from, request, key);
  } else {
    key_waits_.wake(key);
  }
  key_waits_.serve();
  return true;
}

void PeerKeyWaits::add_waiter(const object::NodeId& from, const WaitRequest& request,
                              const object::Key& key) {
  struct Kept {
    std::string name;
    object::Key key;
    WaitRequest notice;
  };
  const auto kept = std::make_shared<Kept>(std::string(key.name), key, request);
  kept->notice.kind = Kind::filled;
  kept->notice.key.name = kept->key.name = kept->name;
  KeyWaits& waits = key_waits_;
  const auto wake = [this, from, kept, &waits] {
    send(from, kept->notice, [kept, &waits](bool accepted) {
      if (accepted) return;
      waits.wake(kept->key);
      waits.serve();
    });
    return KeyWaits::WakeResult::later;
  };
  waits.add(key, request.type, request.since_ms, request.id, wake, request.needed);
  env_.run_after(kWaitUs, [kept, &waits] { waits.remove(kept->key, kept->notice.id); });
}

}  // namespace quorate::redis
