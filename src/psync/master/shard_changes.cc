#include "quorate/psync/master/shard_changes.h"

#include <algorithm>
#include <utility>

#include "quorate/dispatch/transactions/key_lock.h"
#include "quorate/engine/own_key.h"
#include "quorate/engine/remote_keys.h"
#include "quorate/engine/shard_env.h"
#include "quorate/psync/master/change_feeds.h"
#include "quorate/psync/master/replica_ops.h"
#include "quorate/storage/store/consensus/election_store.h"
#include "quorate/storage/store/consensus/intent_kinds.h"
#include "quorate/storage/value/stored_object.h"

namespace quorate::redis {
namespace {

using storage::Collection;
using storage::ElementType;
using storage::Entry;
using storage::RecordType;

// Changes within this time are sent in one batch.
constexpr uint64_t kBatchDelayUs = 1000;
// A large value that must be repeated for every change would flood replicas and backups. So the
// batches are spaced to keep such values at this rate, up to a limit.
constexpr uint64_t kRepeatedBytesPerUs = 4, kRepeatDelayUsMax = 1'000'000;
constexpr size_t kPacedValueBytesMin = 4096;
constexpr size_t kBatchBytesMax = size_t{1} << 20;
// A list or stream above this size is not sent until the RDB file for a replica is complete.
constexpr size_t kSmallBytesMax = size_t{64} << 10;
constexpr size_t kSmallLagKeysMax = 16'384;
// The delay before a shard whose changes await an election is checked again.
constexpr uint64_t kUndecidedDelayUs = 100'000;

void write_id(const object::Key& key, std::string& id) {
  id.clear();
  object::ByteWriter(id).varint(key.location());
  id += key.name;
}

object::Key key_of(std::string_view id, uint64_t hash_seed) {
  object::ByteReader in(id);
  const uint64_t location = in.varint();
  return object::Key::at(location, in.raw(in.remaining()), hash_seed);
}

const TypeOps& type_ops_in(const ShardEnv& env, ElementType tag) {
  return env.commands().types().of(tag);
}

// An election decides which changes count, and a change of the rules which copy of a key does.
bool awaits_decision(ShardEnv& env) {
  return env.placement().is_sealed() ||
         (env.clustered() && env.shard_cluster()->terms().has_frozen_tail());
}

// Calls write(KeyCommands&) for the batch's commands of that database.
template <class Write>
void add_to_batch(ShardChanges::Batch& batch, uint16_t db, Write&& write) {
  if (batch.parts.empty() || batch.parts.back().db != db) batch.parts.push_back({db, {}});
  KeyCommands& commands = batch.parts.back().commands;
  const size_t before = commands.text.size() + commands.newer.size();
  write(commands);
  batch.bytes += commands.text.size() + commands.newer.size() - before;
}

}  // namespace

ShardChanges::ShardChanges(ShardEnv& env, ChangeFeeds& change_feeds, const object::SlotSet& slots,
                           Send send)
    : env_(env), change_feeds_(change_feeds), slots_(slots), send_(std::move(send)) {
  change_feeds_.add(*this);
}

ShardChanges::~ShardChanges() { change_feeds_.remove(*this); }

// ---- changes

void ShardChanges::on_write(RecordType type, const object::Key& key, std::string_view element) {
  if (!slots_.contains(key.slot)) return;
  if (key.name.empty() && type == RecordType::flush) {
    if (!std::ranges::contains(flushed_, key.db)) flushed_.push_back(key.db);
    return schedule_send();
  }
  if (type == RecordType::dropped) {
    lost_ = true;
    return schedule_send();
  }
  if (!storage::writes_key(type) || is_own_key(key.name)) return;
  try {
    note(key, element);
  } catch (const storage::UnreadableSegment&) {
    lost_ = true;  // The write goes on, and the replica starts over.
    schedule_send();
  }
}

void ShardChanges::note(const object::Key& key, std::string_view element) {
  Change& change = change_of(key);
  if (change.whole) return;
  if (copying_) change.overlaps_copy = true;
  Entry* const entry = env_.store().find(key);
  const Collection* const elements = entry == nullptr ? nullptr : entry->collection();
  change.was_large = elements != nullptr && env_.store().core().is_large(*elements);
  const bool ordered =
      storage::is_visible(entry) && type_ops_in(env_, storage::type_of(entry->state())).ordered;
  // The write may revive a key that has expired here, and that the replica therefore lacks.
  const bool exists = entry != nullptr && entry->live_at(env_.store().trusted_now_ms());
  if (!exists || (ordered && copying_)) return change.make_whole();
  const coordinator::KeyRef ref{key, entry, true};
  if (element.empty()) {
    // The RDB file that is being written may have a later value than this one.
    const bool is_known = change.elements.empty() && !copying_;
    change.make_whole();
    if (!is_known || ref.type() != ElementType::string) return;
  } else {
    const auto at = change.elements.lower_bound(element);
    if (at != change.elements.end() && at->first == element) return;
    const bool is_present = ordered && env_.scheduler().keys().element(ref, element).has_value();
    change.elements.emplace_hint(at, element, is_present);
  }
  type_ops_in(env_, ref.type())
      .replica.before_change(change, env_.scheduler().keys(), ref, element);
}

ShardChanges::Change& ShardChanges::change_of(const object::Key& key) {
  write_id(key, id_);
  const auto [at, fresh] = changes_.try_emplace(id_);
  if (fresh) {
    order_.push_back(id_);
    schedule_send();
  }
  return at->second;
}

void ShardChanges::note_details(const object::Key& key) {
  if (slots_.contains(key.slot)) change_of(key).details = true;
}

void ShardChanges::note_whole(const object::Key& key) {
  if (slots_.contains(key.slot) && !is_own_key(key.name)) change_of(key).make_whole();
}

bool ShardChanges::note_all(uint16_t db) {
  const storage::ShardStore& store = env_.store();
  if (!store.table().has_database(db)) return true;
  const auto& shape = store.shape();
  bool all = true;
  for (const uint16_t slot : object::slots_of_shard(shape.shard, shape.shards)) {
    if (!slots_.contains(slot)) continue;
    const storage::SlotCounts& counts = store.table().counts(db, slot);
    all = all && counts.cold == 0;
    if (counts.live == 0) continue;
    store.table().visit_slot(db, slot, 0, [&](uint64_t hash, const Entry* entry) {
      if (storage::is_visible(entry) && !is_own_key(entry->key())) {
        change_of({entry->key(), hash, slot, db}).make_whole();
      }
      return true;
    });
  }
  return all;
}

// ---- full resynchronisation

void ShardChanges::begin_full_sync() {
  // The RDB file will include the changes of a held batch, which must not follow it. Withdrawing
  // the piece of a large key would make the other replicas start over.
  if (held_ != nullptr && held_->has_transfer) send_held();
  if (held_ != nullptr) withdraw();
  copying_ = true;
  // The new replica has missed the pieces so far.
  if (transfer_) change_of(key_of(transfer_->id, env_.hash_seed())).make_whole();
  for (auto& [id, change] : changes_) {
    const auto ordered = [this](const auto& of) {
      return type_ops_in(env_, Collection::type_of(of.first)).ordered;
    };
    if (change.whole || std::ranges::any_of(change.elements, ordered)) change.make_whole();
  }
}

void ShardChanges::end_full_sync() {
  copying_ = false;
  for (const std::string& id : postponed_) change_of(key_of(id, env_.hash_seed()));
  if (has_piece_to_send()) schedule_send();
}

void ShardChanges::pause_pieces(bool paused) {
  paused_ = paused;
  if (has_piece_to_send()) schedule_send();
}

// ---- sending

void ShardChanges::schedule_send() {
  if (sending_ || std::exchange(send_scheduled_, true)) return;
  const uint64_t delay_us_min = awaits_decision(env_) ? kUndecidedDelayUs : kBatchDelayUs;
  const uint64_t delay_us =
      std::clamp(repeated_bytes_ / kRepeatedBytesPerUs, delay_us_min, kRepeatDelayUsMax);
  env_.run_after(delay_us, [this, alive = std::weak_ptr(alive_)] {
    if (!alive.expired()) send();
  });
}

void ShardChanges::acknowledge_batch() {
  sending_ = false;
  if (!order_.empty() || !flushed_.empty() || lost_ || has_piece_to_send()) schedule_send();
}

StreamLag ShardChanges::flush() {
  if (has_large_key() || order_.size() > kSmallLagKeysMax || awaits_decision(env_))
    return StreamLag::large;
  send();
  if (has_large_key()) return StreamLag::large;
  return sending_ || !changes_.empty() ? StreamLag::small : StreamLag::none;
}

void ShardChanges::send() {
  send_scheduled_ = false;
  // Keys that expired while the batch in flight was built go into the next one.
  if (sending_) return;
  if (awaits_decision(env_)) return schedule_send();
  HeldBatch held{{}, {}, transfer_ || has_piece_to_send()};
  Batch& batch = held.batch;
  repeated_bytes_ = 0;
  batch.flushed = std::exchange(flushed_, {});
  batch.lost = std::exchange(lost_, false);
  try {
    while (!order_.empty() && batch.bytes < kBatchBytesMax) {
      const std::string& id = held.ids.emplace_back(std::move(order_.front()));
      order_.pop_front();
      write(batch, id);
    }
    if (has_piece_to_send()) write_piece(batch);
  } catch (const storage::UnreadableSegment&) {
    batch.lost = true;  // The replica resynchronises, and writing its RDB file reports the error.
  }
  if (batch.parts.empty() && batch.flushed.empty() && !batch.lost) return;
  batch.is_complete = has_sent_whole_state();
  sending_ = true;
  if (!env_.clustered()) return send_(std::move(batch));
  send_when_committed(std::move(held));
}

// A replica that catches up gets the changes in any order.
bool ShardChanges::has_sent_whole_state() const {
  if (!changes_.empty() || has_large_key() || env_.scheduler().lock_table().has_transactions())
    return false;
  return !env_.clustered() || (env_.store().elections().intents().all().empty() &&
                               !env_.shard_cluster()->catch_up().behind());
}

void ShardChanges::send_when_committed(HeldBatch held) {
  held_ = std::make_shared<HeldBatch>(std::move(held));
  env_.shard_cluster()->terms().when_all_committed(
      [this, weak = std::weak_ptr(held_)](bool has_committed) {
        if (weak.expired()) return;
        if (!has_committed) return withdraw();
        send_held();
      });
}

void ShardChanges::send_held() { send_(std::move(std::exchange(held_, nullptr)->batch)); }

// The keys of the held batch are sent again as a whole, in whatever state they have by then.
void ShardChanges::withdraw() {
  const std::shared_ptr<HeldBatch> held = std::exchange(held_, nullptr);
  for (const std::string& id : held->ids) change_of(key_of(id, env_.hash_seed())).make_whole();
  for (const uint16_t db : held->batch.flushed) {
    if (!std::ranges::contains(flushed_, db)) flushed_.push_back(db);
  }
  lost_ = lost_ || held->batch.lost || held->has_transfer;
  acknowledge_batch();
}

void ShardChanges::write(Batch& batch, const std::string& id) {
  const object::Key key = key_of(id, env_.hash_seed());
  const auto at = changes_.find(id);
  if (at->second.is_waiting) return;
  if (env_.store().find(key) == nullptr && env_.store().needs_load(key)) {
    at->second.is_waiting = true;
    return load(key, id);
  }
  if (holds_back(key, id, at->second)) return;
  KeyChanges changes = std::move(at->second);
  changes_.erase(at);  // This comes first, because opening an expired key records a new change.
  coordinator::KeySpace& space = env_.scheduler().keys();
  add_to_batch(batch, key.db, [&](KeyCommands& commands) {
    if (transfer_ && transfer_->id == id) {
      const coordinator::KeyRef ref = space.open(key, coordinator::KeySpace::Touch::no);
      if (transfer_->pieces.write_changes(commands, space, ref, changes)) return;
      transfer_->pieces.cancel(commands);
      transfer_.reset();
      changes.make_whole();
    }
    if (postponed_.erase(id) != 0) changes.make_whole();
    if (env_.placement().is_obsolete(key) &&
        !space.open(key, coordinator::KeySpace::Touch::no).exists) {
      batch.bytes += batch.moved.emplace_back(key.name).size();
      return;
    }
    if (must_postpone(key, changes) ||
        !write_commands(commands, env_.commands().types(), space, key, changes))
      postponed_.insert(id);
    const size_t repeated = std::exchange(commands.repeated_bytes, 0);
    if (repeated >= kPacedValueBytesMin) repeated_bytes_ += repeated;
  });
}

// On a lone node the pieces take effect under a lock. A value of less than one piece is whole.
bool ShardChanges::is_incomplete(const object::Key& key) const {
  storage::ShardStore& store = env_.store();
  if (storage::is_being_replaced(store.elections().intents(), key)) return true;
  if (env_.clustered()) return false;
  const Entry* const entry = store.find(key);
  return env_.scheduler().lock_table().closed(key) && storage::is_visible(entry) &&
         entry->collection() != nullptr && entry->memory_bytes() >= part_bytes(store) / 2;
}

bool ShardChanges::holds_back(const object::Key& key, const std::string& id, Change& change) {
  if (change.whole && is_incomplete(key)) {
    incomplete_.insert(id);
  } else {
    incomplete_.erase(id);
    const bool is_transferred = postponed_.contains(id) || (transfer_ && transfer_->id == id);
    if (!change.was_large || is_transferred || !has_large_key() ||
        storage::is_visible(env_.store().find(key))) {
      return false;
    }
  }
  change.is_waiting = true;
  env_.run_after(kBatchDelayUs, [this, id, alive = std::weak_ptr(alive_)] {
    if (!alive.expired()) end_wait(id);
  });
  return true;
}

void ShardChanges::end_wait(const std::string& id) {
  changes_.at(id).is_waiting = false;
  order_.push_back(id);
  schedule_send();
}

bool ShardChanges::has_piece_to_send() const {
  return !copying_ && !paused_ && (transfer_ || !postponed_.empty());
}

// If the key is not ready for a piece, write() deals with it first, and another batch follows.
void ShardChanges::write_piece(Batch& batch) {
  if (!transfer_) {
    const auto next = postponed_.upper_bound(last_transferred_);
    last_transferred_ = next == postponed_.end() ? *postponed_.begin() : *next;
  }
  const std::string& id = last_transferred_;
  const object::Key key = key_of(id, env_.hash_seed());
  if (env_.store().find(key) == nullptr) return void(change_of(key));
  coordinator::KeySpace& space = env_.scheduler().keys();
  const coordinator::KeyRef ref = space.open(key, coordinator::KeySpace::Touch::no);
  const bool ready =
      transfer_ ? transfer_->pieces.can_continue(ref) : is_sent_in_pieces(space, ref);
  if (!ready || changes_.contains(id)) return void(change_of(key));
  if (!transfer_) {
    transfer_ = Transfer{id, KeyTransfer(type_ops_in(env_, ref.type()), ref)};
    postponed_.erase(id);
  }
  add_to_batch(batch, key.db, [&](KeyCommands& commands) {
    if (transfer_->pieces.write_piece(commands, space, ref, piece_bytes(env_))) transfer_.reset();
  });
}

bool ShardChanges::must_postpone(const object::Key& key, const KeyChanges& changes) const {
  const Entry* const entry = copying_ && changes.whole ? env_.store().find(key) : nullptr;
  return storage::is_visible(entry) &&
         type_ops_in(env_, storage::type_of(entry->state())).ordered &&
         entry->memory_bytes() > kSmallBytesMax;
}

void ShardChanges::load(const object::Key& key, const std::string& id) {
  env_.store().load(key, [this, id, alive = std::weak_ptr(alive_)](const auto& status) {
    if (alive.expired()) return;
    if (!status) {  // The key is unreadable.
      changes_.erase(id);
      postponed_.erase(id);
      incomplete_.erase(id);
      if (transfer_ && transfer_->id == id) lost_ = true;
      return schedule_send();
    }
    end_wait(id);
  });
}

}  // namespace quorate::redis
