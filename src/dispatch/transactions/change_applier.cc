#include "dispatch/transactions/change_applier.h"

#include <algorithm>
#include <boost/unordered/unordered_flat_set.hpp>
#include <optional>
#include <ranges>
#include <utility>

#include "quorate/coordinator/shard_cluster.h"
#include "quorate/dispatch/listeners/key_waits.h"
#include "quorate/dispatch/listeners/tracking_feed.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/storage/store/portion_load.h"

namespace quorate::redis {
namespace {

struct HashOfKey {
  size_t operator()(const object::Key& key) const { return key.id(); }
};

object::Key key_of(const object::Change& change, const storage::ShardStore::Shape& shape) {
  return {change.key, object::key_hash(change.key, shape.hash_seed), change.slot, change.db};
}

}  // namespace

runtime::Async<runtime::Status> ChangeApplier::decode() {
  std::vector<object::Actor> actors;  // without duplicates
  for (const coordinator::SlotChanges& of : slots_) {
    const auto reader = object::ChangeReader::open(of.batch);
    if (!reader) co_return std::unexpected(reader.error());
    for (const object::Actor& actor : reader->actors()) {
      const auto known = std::ranges::find(actors, actor);
      actors_.push_back(static_cast<size_t>(known - actors.begin()));
      if (known == actors.end()) actors.push_back(actor);
    }
  }
  using Handles = runtime::Result<std::vector<object::ActorId>>;
  const runtime::Channel<Handles> interned;
  env_.shard_cluster()->replicator().access().intern(std::move(actors), interned.sender());
  const Handles handles = co_await interned;
  if (!handles) co_return std::unexpected(handles.error());
  co_return decode_batches(*handles);
}

runtime::Status ChangeApplier::decode_batches(std::span<const object::ActorId> handles) {
  const storage::ShardStore::Shape& shape = env_.store().shape();
  std::vector<object::ActorId> all;
  all.reserve(actors_.size());
  for (const size_t actor : actors_) all.push_back(handles[actor]);
  boost::unordered_flat_set<object::Key, HashOfKey> known;
  known.reserve(slots_.size());
  size_t first = 0;
  for (const coordinator::SlotChanges& of : slots_) {
    auto reader = object::ChangeReader::open(of.batch);
    const auto own = std::span(all).subspan(first, reader->actors().size());
    first += own.size();
    object::Change change;
    for (;;) {
      const auto more = reader->next(own, change);
      if (!more) return std::unexpected(more.error());
      if (!*more) break;
      if (change.slot != of.slot || !shape.owns(change.slot) || change.db >= shape.databases ||
          change.kind == object::ChangeKind::flushes) {
        return runtime::fail("a change does not belong to its target slot");
      }
      const object::Key key = key_of(changes_.emplace_back(change).change, shape);
      if (!object::is_flush(change.kind) && known.insert(key).second) keys_.push_back(key);
    }
  }
  return {};
}

runtime::Async<runtime::Status> ChangeApplier::load_flushed_keys() {
  storage::ShardStore& store = env_.store();
  std::vector<uint16_t> retained;
  runtime::Status status;
  for (const object::OwnedChange& of : changes_) {
    if (!object::is_flush(of.change.kind) || !store.flusher().needs_keys(of.change)) continue;
    store.pins().retain(retained.emplace_back(of.change.slot));
    for (std::optional<uint64_t> from = 0; from && status;) {
      const runtime::Future<runtime::Result<storage::Portion>> loaded(env_.loop());
      storage::load_portion(store, of.change.slot, of.change.db, *from, loaded.setter());
      const runtime::Result<storage::Portion> portion = co_await loaded;
      if (portion) {
        from = portion->end;
      } else {
        status = std::unexpected(portion.error());
      }
    }
  }
  for (const uint16_t slot : retained) store.pins().release(slot);
  co_return status;
}

std::vector<uint16_t> ChangeApplier::slots() const {
  return {std::from_range, slots_ | std::views::transform(&coordinator::SlotChanges::slot)};
}

void ChangeApplier::apply_as_replica(const std::function<bool(const object::Key&)>& is_locked) {
  storage::ShardStore& store = env_.store();
  if (!store.write_refusal().empty()) return;
  for (const object::OwnedChange& of : changes_) {
    if (!is_locked(key_of(of.change, store.shape()))) continue;
    const uint64_t position = store.journal().end_position();
    env_.shard_cluster()->replicator().protect(of.change);
    if (!store.merger().apply(of.change)) return;  // commit() reports the error
    if (store.journal().end_position() == position) continue;
    env_.shard_cluster()->replica_reads().merged(of.change.slot);
  }
}

runtime::Status ChangeApplier::commit(uint64_t origin, Treatment treatment) {
  return commit_changes(env_, changes_, origin, treatment, [](uint16_t) { return true; });
}

runtime::Status commit_changes(DispatchEnv& env, const std::deque<object::OwnedChange>& changes,
                               uint64_t origin, Treatment treatment,
                               const std::function<bool(uint16_t slot)>& is_selected) {
  storage::ShardStore& store = env.store();
  std::vector<object::Key> keys;
  runtime::Status status;
  bool has_flushed = false;
  env.shard_cluster()->replicator().set_treatment(treatment);
  for (const object::OwnedChange& of : changes) {
    if (!is_selected(of.change.slot)) continue;
    status = store.preparer().commit(of.change);
    if (!status) break;
    if (object::is_flush(of.change.kind)) {
      has_flushed = true;
    } else if (keys.empty() || keys.back().name != of.change.key ||
               keys.back().db != of.change.db) {
      keys.push_back(key_of(of.change, store.shape()));
    }
  }
  env.shard_cluster()->replicator().set_treatment(Treatment::by_quorum);
  if (!status) return status;
  if (has_flushed) env.key_waits().wake_all();
  for (const object::Key& key : keys) {
    env.key_waits().wake(key);
    env.tracking_feed().note(key, origin);
  }
  if (env.key_waits().ready()) {
    env.loop().post([&waits = env.key_waits()] { waits.serve(); });
  }
  return {};
}

}  // namespace quorate::redis
