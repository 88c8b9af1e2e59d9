#include "quorate/dispatch/listeners/peer_key_waits.h"

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/listeners/key_waits.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/object/codec.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kResponseTimeoutUs = 1'000'000;
constexpr uint64_t kWaitUs = 5'000'000;
constexpr uint64_t kRetryAfterFailureUs = 100'000;

}  // namespace

struct PeerKeyWaits::WaitRequest {
  Kind kind = Kind::wait;
  uint64_t id = 0;
  storage::ElementType type = storage::ElementType::list;
  uint64_t since_ms = 0;
  object::Key key;
  uint64_t needed = 1;

  std::string encode() const {
    std::string bytes;
    object::ByteWriter out(bytes);
    out.byte(static_cast<uint8_t>(kind));
    out.varint(id);
    out.byte(static_cast<uint8_t>(type));
    out.varint(key.location());
    out.varint(since_ms);
    if (kind == Kind::wait_for_many) out.varint(needed);
    out.raw(key.name);
    return bytes;
  }
  // Returns nullopt for a malformed request. The key's name is a view into `bytes`.
  static std::optional<WaitRequest> decode(std::string_view bytes, const ShardEngine& engine) {
    object::ByteReader in(bytes);
    WaitRequest request;
    request.kind = static_cast<Kind>(in.byte());
    request.id = in.varint();
    request.type = static_cast<storage::ElementType>(in.byte());
    const uint64_t location = in.varint();
    request.since_ms = in.varint();
    if (request.kind == Kind::wait_for_many) request.needed = in.varint();
    request.key = object::Key::at(location, in.raw(in.remaining()), engine.hash_seed());
    if (!in.ok() || request.key.db >= engine.settings().databases) return std::nullopt;
    return request;
  }
};

PeerKeyWaits::PeerKeyWaits(ShardEngine& engine, cluster::PeerCalls& calls)
    : engine_(engine), calls_(calls), next_id_(engine.random().next() >> 1) {
  calls.serve(
      cluster::PeerService::key_wait,
      [this](const object::NodeId& from, std::string_view bytes, cluster::PeerCalls::Reply reply) {
        const auto request = WaitRequest::decode(bytes, engine_);
        if (!request || !engine_.store().shape().owns(request->key.slot)) return;
        reply(serve(from, *request) ? "\x01" : std::string_view("\x00", 1));
      });
}

void PeerKeyWaits::send(const object::NodeId& node, const WaitRequest& request, Done accepted) {
  calls_.call(node, cluster::PeerService::key_wait, request.encode(),
              cluster::CallTimeout::while_healthy(kResponseTimeoutUs),
              [accepted = std::move(accepted)](cluster::PeerCalls::Response response) mutable {
                accepted(response && *response == "\x01");
              });
}

void PeerKeyWaits::wait(const object::NodeId& node, const object::Key& key,
                        storage::ElementType type, uint64_t since_ms, Done done, uint64_t needed) {
  const uint64_t id = next_id_++;
  waits_.emplace(id, Wait{node, key.slot, std::move(done)});
  const Kind kind = needed > 1 ? Kind::wait_for_many : Kind::wait;
  send(node, {kind, id, type, since_ms, key, needed}, [this, id](bool accepted) {
    if (!accepted) engine_.run_after(kRetryAfterFailureUs, [this, id] { end(id, false); });
  });
  engine_.run_after(kWaitUs, [this, id] { end(id, false); });
}

void PeerKeyWaits::wake_next(const object::NodeId& node, const object::Key& key) {
  send(node, {.kind = Kind::wake_next, .key = key}, [](bool) {});
}

void PeerKeyWaits::follow(const cluster::ClusterView& view) {
  std::vector<uint64_t> elsewhere;
  for (const auto& [id, wait] : waits_) {
    const auto place = view.coordinator(wait.slot);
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

// Handles a request from another node, and returns whether it was accepted.
bool PeerKeyWaits::serve(const object::NodeId& from, const WaitRequest& request) {
  if (request.kind == Kind::filled) return end(request.id, true);
  if (request.kind == Kind::wait || request.kind == Kind::wait_for_many) {
    add_waiter(from, request);
  } else {
    engine_.key_waits().wake(request.key);
  }
  engine_.key_waits().serve();
  return true;
}

void PeerKeyWaits::add_waiter(const object::NodeId& from, const WaitRequest& request) {
  const auto kept =
      std::make_shared<std::pair<WaitRequest, std::string>>(request, request.key.name);
  kept->first.kind = Kind::filled;
  kept->first.key.name = kept->second;
  KeyWaits& waits = engine_.key_waits();
  const auto wake = [this, from, kept, &waits] {
    send(from, kept->first, [kept, &waits](bool accepted) {
      if (accepted) return;
      waits.wake(kept->first.key);
      waits.serve();
    });
    return KeyWaits::WakeResult::later;
  };
  waits.add(request.key, request.type, request.since_ms, request.id, wake, request.needed);
  engine_.run_after(kWaitUs, [kept, &waits] { waits.remove(kept->first.key, kept->first.id); });
}

}  // namespace quorate::redis
