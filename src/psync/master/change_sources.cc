#include "quorate/psync/master/change_sources.h"

#include <algorithm>
#include <utility>

#include "quorate/coordinator/shard_cluster.h"
#include "quorate/engine/shard_env.h"
#include "quorate/runtime/join.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kPollTimeoutUs = 10'000'000;
constexpr size_t kOwnSource = 0;  // The source number of the local shard.

}  // namespace

// Long-polls another node for changes. One request is always in flight, except while a batch awaits
// its acknowledgement.
class ChangeSources::Remote {
 public:
  using Deliver = std::function<void(ShardChanges::Batch)>;

  Remote(ShardEnv& env, uint64_t number, RemoteSlots of, Deliver deliver)
      : env_(env), source_(std::move(of)), deliver_(std::move(deliver)) {
    next_.number = number;
    next_.slots = source_.slots;
    poll();
  }

  void poll() {
    requests_keys_ = next_.slots || !next_.all.empty() || !next_.keys.empty();
    env_.shard_cluster()->calls().call(
        source_.node, next_, cluster::CallTimeout::while_healthy(kPollTimeoutUs),
        [this, alive = std::weak_ptr(alive_)](cluster::CallResult<ChangesResponse> response) {
          if (!alive.expired()) on_response(response);
        });
    next_.slots.reset();
    next_.all.clear();
    next_.keys.clear();
  }
  void set_full_sync(bool on, runtime::Task begun = nullptr) {
    next_.copying = on;
    begun_ = std::move(begun);
  }
  void pause_pieces(bool paused) { next_.pieces_paused = paused; }
  void note_all(uint16_t db) { next_.all.push_back(db); }
  void note_whole(const object::Key& key) {
    if (source_.slots.contains(key.slot)) next_.keys.emplace_back(key.location(), key.name);
  }
  // Whether the other node knows of all keys that it must send.
  bool is_informed() const { return !requests_keys_ && next_.all.empty() && next_.keys.empty(); }

 private:
  void on_response(cluster::CallResult<ChangesResponse>& response) {
    if (!response || response->lost || !response->names_only(env_.settings().databases)) {
      ShardChanges::Batch nothing;
      nothing.lost = true;
      return deliver_(std::move(nothing));
    }
    if (response->batch) {
      deliver_(*std::move(response->batch));
    } else {
      poll();
    }
    if (response->copying && begun_) std::exchange(begun_, nullptr)();
  }

  ShardEnv& env_;
  const RemoteSlots source_;
  const Deliver deliver_;
  ChangesRequest next_;
  bool requests_keys_ = false;  // The last request has named slots, databases or keys.
  runtime::Task begun_;
  std::shared_ptr<Remote*> alive_ = std::make_shared<Remote*>(this);
};

ChangeSources::ChangeSources(ShardEnv& env, ChangeFeeds& feeds, uint64_t number,
                             const std::vector<RemoteSlots>& remote_slots, const Send& send)
    : number_(number), catch_up_(env) {
  object::SlotSet own = object::SlotSet::all();
  for (const RemoteSlots& of : remote_slots) {
    own.remove(of.slots);
    const size_t source = remote_.size() + 1;
    remote_.push_back(std::make_unique<Remote>(
        env, number, of,
        [send, source](ShardChanges::Batch batch) { send(source, std::move(batch)); }));
  }
  own_ = std::make_unique<ShardChanges>(
      env, feeds, own, [send](ShardChanges::Batch batch) { send(kOwnSource, std::move(batch)); });
}

ChangeSources::~ChangeSources() = default;

void ChangeSources::acknowledge_batch(size_t source) {
  if (source == kOwnSource) {
    own_->acknowledge_batch();
  } else {
    remote_[source - 1]->poll();
  }
}

void ChangeSources::begin_full_sync(runtime::Task begun) {
  own_->begin_full_sync();
  const runtime::Join<> confirmations;
  for (const auto& each : remote_) each->set_full_sync(true, confirmations.expect());
  confirmations.then(std::move(begun));
}

void ChangeSources::end_full_sync() {
  own_->end_full_sync();
  for (const auto& each : remote_) each->set_full_sync(false);
}

void ChangeSources::pause_pieces(bool paused) {
  own_->pause_pieces(paused);
  for (const auto& each : remote_) each->pause_pieces(paused);
}

StreamLag ChangeSources::flush() {
  catch_up_.check_members();
  const auto is_informed = [](const auto& each) { return each->is_informed(); };
  if (catch_up_.is_running() || !std::ranges::all_of(remote_, is_informed)) return StreamLag::large;
  return own_->flush();
}

bool ChangeSources::note_all(uint16_t db) {
  for (const auto& each : remote_) each->note_all(db);
  return own_->note_all(db);
}

void ChangeSources::note_whole(const object::Key& key) {
  for (const auto& each : remote_) each->note_whole(key);
  own_->note_whole(key);
}

}  // namespace quorate::redis
