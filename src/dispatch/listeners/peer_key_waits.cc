#include "quorate/dispatch/listeners/peer_key_waits.h"

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/listeners/key_waits.h"
#include "quorate/object/codec.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kResponseTimeoutUs = 1'000'000;
constexpr uint64_t kWaitUs = 5'000'000;
constexpr uint64_t kAskAgainAfterFailureUs = 100'000;

}  // namespace

struct PeerKeyWaits::Question {
  Kind kind = Kind::wait;
  uint64_t id = 0;
  storage::ElementType type = storage::ElementType::list;
  uint64_t since_ms = 0;
  object::Key key;

  std::string encode() const {
    std::string bytes;
    object::ByteWriter out(bytes);
    out.byte(static_cast<uint8_t>(kind));
    out.varint(id);
    out.byte(static_cast<uint8_t>(type));
    out.varint(key.db);
    out.varint(since_ms);
    out.raw(key.name);
    return bytes;
  }
  // Nothing if it is malformed. Views the bytes.
  static std::optional<Question> decode(std::string_view bytes, const ShardEngine& engine) {
    object::ByteReader in(bytes);
    Question question;
    question.kind = static_cast<Kind>(in.byte());
    question.id = in.varint();
    question.type = static_cast<storage::ElementType>(in.byte());
    const uint64_t db = in.varint();
    question.since_ms = in.varint();
    const std::string_view name = in.raw(in.remaining());
    if (!in.ok() || db >= engine.settings().databases) return std::nullopt;
    question.key = object::Key::of(name, static_cast<uint16_t>(db), engine.hash_seed());
    return question;
  }
};

PeerKeyWaits::PeerKeyWaits(ShardEngine& engine, cluster::PeerCalls& calls)
    : engine_(engine), calls_(calls), next_id_(engine.random().next() >> 1) {
  calls.serve(
      cluster::PeerService::key_wait,
      [this](const object::NodeId& from, std::string_view bytes, cluster::PeerCalls::Reply reply) {
        const auto question = Question::decode(bytes, engine_);
        if (!question || !engine_.store().shape().owns(question->key.slot)) return;
        reply(serve(from, *question) ? "\x01" : std::string_view("\x00", 1));
      });
}

void PeerKeyWaits::ask(const object::NodeId& node, const Question& question, Done taken_in) {
  calls_.call(node, cluster::PeerService::key_wait, question.encode(),
              cluster::CallTimeout::while_healthy(kResponseTimeoutUs),
              [taken_in = std::move(taken_in)](cluster::PeerCalls::Response answer) mutable {
                taken_in(answer && *answer == "\x01");
              });
}

void PeerKeyWaits::wait(const object::NodeId& node, const object::Key& key,
                        storage::ElementType type, uint64_t since_ms, Done done) {
  const uint64_t id = next_id_++;
  waits_.emplace(id, Wait{node, key.slot, std::move(done)});
  ask(node, {Kind::wait, id, type, since_ms, key}, [this, id](bool taken_in) {
    if (!taken_in) engine_.run_after(kAskAgainAfterFailureUs, [this, id] { end(id, false); });
  });
  engine_.run_after(kWaitUs, [this, id] { end(id, false); });
}

void PeerKeyWaits::wake_next(const object::NodeId& node, const object::Key& key) {
  ask(node, {.kind = Kind::wake_next, .key = key}, [](bool) {});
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

// Whether the asker may rely on it.
bool PeerKeyWaits::serve(const object::NodeId& from, const Question& question) {
  if (question.kind == Kind::filled) return end(question.id, true);
  if (question.kind == Kind::wait) {
    keep(from, question);
  } else {
    engine_.key_waits().wake(question.key);
  }
  engine_.key_waits().serve();
  return true;
}

void PeerKeyWaits::keep(const object::NodeId& from, const Question& question) {
  const auto kept = std::make_shared<std::pair<Question, std::string>>(question, question.key.name);
  kept->first.kind = Kind::filled;
  kept->first.key.name = kept->second;
  KeyWaits& waits = engine_.key_waits();
  waits.add(question.key, question.type, question.since_ms, question.id,
            [this, from, kept, &waits] {
              ask(from, kept->first, [kept, &waits](bool taken_in) {
                if (taken_in) return;
                waits.wake(kept->first.key);
                waits.serve();
              });
              return KeyWaits::Took::later;
            });
  engine_.run_after(kWaitUs, [kept, &waits] { waits.remove(kept->first.key, kept->first.id); });
}

}  // namespace quorate::redis
