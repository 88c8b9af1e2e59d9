#include "quorate/psync/master/change_sources.h"

#include <utility>

#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/transactions/key_lock.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kChangesWithinUs = 10'000'000;
constexpr size_t kOwnSource = 0;  // the source that is this node

}  // namespace

// One question is always under way, unless a batch is to be taken in first.
class ChangeSources::Remote {
 public:
  using Take = std::function<void(ShardChanges::Batch)>;

  Remote(ShardEngine& engine, uint64_t number, RemoteSlots of, Take take)
      : engine_(engine), of_(std::move(of)), take_(std::move(take)) {
    next_.number = number;
    next_.slots = of_.slots;
    check_piece_support(engine, [this, alive = std::weak_ptr(alive_)](bool supported) {
      if (!alive.expired()) can_pause_ = supported;
    });
    ask();
  }

  void ask() {
    engine_.shard_cluster()->calls().call(
        of_.node, cluster::PeerService::change_feed, next_.encode(),
        cluster::CallTimeout::while_healthy(kChangesWithinUs),
        [this, alive = std::weak_ptr(alive_)](cluster::PeerCalls::Response answer) {
          if (!alive.expired()) answered(answer);
        });
    next_.slots.reset();
    next_.all.clear();
  }
  void copy(bool on, runtime::Task begun = nullptr) {
    next_.copying = on;
    begun_ = std::move(begun);
  }
  void pause_pieces(bool paused) { next_.pieces_paused = paused && can_pause_; }
  void note_all(uint16_t db) { next_.all.push_back(db); }

 private:
  void answered(const cluster::PeerCalls::Response& bytes) {
    std::optional<ChangesResponse> answer;
    if (bytes) answer = ChangesResponse::decode(*bytes, engine_.settings().databases);
    if (!answer || answer->lost) {
      ShardChanges::Batch nothing;
      nothing.lost = true;
      return take_(std::move(nothing));
    }
    if (answer->batch) {
      take_(*std::move(answer->batch));
    } else {
      ask();
    }
    if (answer->copying && begun_) std::exchange(begun_, nullptr)();
  }

  ShardEngine& engine_;
  const RemoteSlots of_;
  const Take take_;
  ChangesRequest next_;
  bool can_pause_ = false;
  runtime::Task begun_;
  std::shared_ptr<Remote*> alive_ = std::make_shared<Remote*>(this);
};

ChangeSources::ChangeSources(ShardEngine& engine, uint64_t number,
                             const std::vector<RemoteSlots>& elsewhere, const Send& send)
    : number_(number) {
  object::SlotSet own = object::SlotSet::all();
  for (const RemoteSlots& of : elsewhere) {
    own.remove(of.slots);
    const size_t source = remote_.size() + 1;
    remote_.push_back(std::make_unique<Remote>(
        engine, number, of,
        [send, source](ShardChanges::Batch batch) { send(source, std::move(batch)); }));
  }
  own_ = std::make_unique<ShardChanges>(
      engine, own, [send](ShardChanges::Batch batch) { send(kOwnSource, std::move(batch)); });
}

ChangeSources::~ChangeSources() = default;

void ChangeSources::taken(size_t source) {
  source == kOwnSource ? own_->taken() : remote_[source - 1]->ask();
}

void ChangeSources::begin_copy(runtime::Task begun) {
  own_->begin_copy();
  if (remote_.empty()) return begun();
  begun_ = std::move(begun);
  missing_ = remote_.size();
  for (const auto& each : remote_) {
    each->copy(true, [this] {
      if (--missing_ == 0) std::exchange(begun_, nullptr)();
    });
  }
}

void ChangeSources::end_copy() {
  own_->end_copy();
  for (const auto& each : remote_) each->copy(false);
}

void ChangeSources::pause_pieces(bool paused) {
  own_->pause_pieces(paused);
  for (const auto& each : remote_) each->pause_pieces(paused);
}

bool ChangeSources::note_all(uint16_t db) {
  for (const auto& each : remote_) each->note_all(db);
  return own_->note_all(db);
}

}  // namespace quorate::redis
