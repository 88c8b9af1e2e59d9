#include "quorate/coordinator/locks/slot_lock.h"

#include <algorithm>
#include <boost/container/small_vector.hpp>
#include <cerrno>
#include <string>
#include <string_view>
#include <utility>

#include "quorate/storage/store/recovery/commit_records.h"

namespace quorate::coordinator {

SlotLock::SlotLock(ShardScheduler& origin, std::span<const object::Key> keys,
                   SlotLockTable::Stay stay, bool is_atomic)
    : origin_(origin), stay_(stay), is_atomic_(is_atomic) {
  visits_.resize(origin.shards().size());
  for (const object::Key& key : keys) {
    Visit& visit = visits_[origin.shard_of(key.slot)];
    visit.shard = origin.shards()[origin.shard_of(key.slot)];
    visit.keys.push_back(key);
    visit.slots.push_back(key.slot);
  }
  // A long transaction always registers on shard 0, even without a key there. A transaction that
  // locks all slots begins on shard 0, so it waits there for long ones before it blocks any shard.
  if (stay == SlotLockTable::Stay::extended) visits_[0].shard = origin.shards()[0];
  std::erase_if(visits_, [](const Visit& visit) { return visit.shard == nullptr; });
  for (Visit& visit : visits_) {
    std::ranges::sort(visit.slots);
    visit.slots.erase(std::unique(visit.slots.begin(), visit.slots.end()), visit.slots.end());
  }
}

SlotLock::SlotLock(ShardScheduler& origin) : origin_(origin), all_slots_(true) {
  for (ShardScheduler* shard : origin.shards()) visits_.emplace_back().shard = shard;
}

void SlotLock::take(bool writes, Taken taken, size_t bytes) {
  writes_ = writes;
  written_bytes_ = bytes;
  taken_ = std::move(taken);
  visit_next(origin_);
}

void SlotLock::visit_next(ShardScheduler& from) {
  if (next_ == visits_.size()) {
    if (&from != &origin_) {
      return origin_.loop().post([self = shared_from_this()] { self->visit_next(self->origin_); });
    }
    const auto failed = std::ranges::find_if(visits_, [](const Visit& of) { return !of.status; });
    return std::exchange(taken_, nullptr)(
        failed == visits_.end() ? runtime::Status() : failed->status, shared_from_this());
  }
  Visit& visit = visits_[next_++];
  if (visit.shard == &from) return arrive(visit);
  visit.shard->loop().post([self = shared_from_this(), &visit] { self->arrive(visit); });
}

void SlotLock::arrive(Visit& visit) {
  auto admitted = [self = shared_from_this(), &visit] { self->acquire_next(visit); };
  if (all_slots_) return visit.shard->lock_table().acquire_all(std::move(admitted));
  visit.shard->lock_table().arrive(std::move(admitted), stay_);
}

void SlotLock::acquire_next(Visit& visit) {
  if (visit.acquired == visit.slots.size()) return load_all(visit);
  const uint16_t slot = visit.slots[visit.acquired++];
  visit.shard->lock_table().acquire(slot, visit.keys, [self = shared_from_this(), &visit, slot] {
    if (self->is_atomic_) {
      visit.shard->store().pins().pin(slot);
    } else {
      visit.shard->store().pins().retain(slot);
    }
    self->acquire_next(visit);
  });
}

void SlotLock::load_all(Visit& visit) {
  storage::ShardStore& store = visit.shard->store();
  // Reserve journal space for the writes. Their split among the shards is unknown, so each reserves
  // twice the average.
  if (writes_)
    store.journal().make_room(std::min(written_bytes_, 2 * written_bytes_ / visits_.size()));
  if (writes_ && !store.write_refusal().empty()) {
    visit.status = std::unexpected(runtime::Error{EROFS, store.write_refusal()});
  }
  if (all_slots_) store.log().begin_part(transaction_id_);
  visit.loading = 1;
  const auto one_loaded = [this, &visit] {
    if (--visit.loading == 0) visit_next(*visit.shard);
  };
  for (const object::Key& key : visit.keys) {
    if (!store.needs_load(key)) continue;
    ++visit.loading;
    store.load(key, [self = shared_from_this(), &visit, one_loaded](runtime::Status status) {
      if (!status) visit.status = std::move(status);
      one_loaded();
    });
  }
  one_loaded();
}

// Makes the origin shard's journal records since `mark` part of the transaction, by removing them
// and appending them again after the transaction's begin marker.
void SlotLock::adopt_changes_since(uint64_t mark) {
  storage::ChangeLog& log = origin_.store().log();
  const size_t size = log.mark() - mark;
  if (transaction_id_ == 0 || size == 0) return;
  const std::string records(log.journal().reserve(0) - size, size);
  log.end_part();
  log.take_back(mark);
  log.begin_part(transaction_id_);
  for (std::string_view rest = records; !rest.empty();)
    log.append_announced(storage::decode_record(rest).value());
}

void SlotLock::keep_keys() {
  for (Visit& visit : visits_) {
    const auto keep = [self = shared_from_this(), &visit] {
      for (const object::Key& key : visit.keys) visit.kept.push_back(key.id());
      SlotLockTable& lock_table = visit.shard->lock_table();
      lock_table.keep(visit.kept);
      for (const uint16_t slot : visit.slots) lock_table.release(slot);
    };
    if (visit.shard == &origin_) {
      keep();
    } else {
      visit.shard->loop().post(keep);
    }
  }
}

bool SlotLock::end(bool changed) {
  changed = changed || std::ranges::any_of(visits_, &Visit::changed);
  if (transaction_id_ != 0 && (changed || all_slots_)) {
    unsynced_ = std::make_shared<std::atomic<size_t>>(visits_.size());
  }
  // The origin shard journals the end of the transaction even if it has none of the keys, because
  // the reply waits only for the origin's journal.
  const auto own = std::ranges::find(visits_, &origin_, &Visit::shard);
  if (own != visits_.end()) {
    release(*own, changed);
  } else if (changed && transaction_id_ != 0) {
    mark_done(origin_);
  }
  // A script that locked all slots may have changed keys on the origin shard that are not journaled
  // yet. Release the other shards only after that journal write, because each then writes the
  // transaction's end marker, which must not precede any of the transaction's changes.
  if (all_slots_ && changed && transaction_id_ != 0 && visits_.size() > 1) {
    origin_.after_journal([self = shared_from_this()] { self->release_elsewhere(true); });
  } else {
    release_elsewhere(changed);
  }
  return changed;
}

void SlotLock::release_elsewhere(bool changed) {
  for (Visit& visit : visits_) {
    if (visit.shard == &origin_) continue;
    visit.shard->loop().post(
        [self = shared_from_this(), &visit, changed] { self->release(visit, changed); });
  }
}

// Journals the marker that ends the transaction. It must not become durable before the changes on
// the other shards, so this shard's journal is made to depend on theirs (JournalDependencies).
// Under appendfsync always, those changes are on disk already.
void SlotLock::mark_done(ShardScheduler& shard) {
  storage::CommitRecords& records = shard.store().commit_records();
  boost::container::small_vector<unsigned, 8> others;
  for (const Visit& visit : visits_) {
    if (visit.shard != &shard && (all_slots_ || visit.changed))
      others.push_back(visit.shard->store().shape().shard);
  }
  if (!others.empty() && !shard.syncs_always()) {
    if (!records.dependencies().is_connected()) {
      std::vector<storage::ShardStore*> stores;
      for (ShardScheduler* const each : shard.shards()) stores.push_back(&each->store());
      records.dependencies().connect(std::move(stores));
    }
    records.dependencies().add({others.data(), others.size()});
  }
  shard.store().log().end_transaction(transaction_id_);
  records.keep_marker(transaction_id_, unsynced_);
}

void SlotLock::release(Visit& visit, bool changed) {
  ShardScheduler& shard = *visit.shard;
  if (all_slots_) changed = shard.store().log().end_part() || changed;
  if (changed && transaction_id_ != 0) mark_done(shard);
  if (unsynced_ != nullptr) shard.store().commit_records().count_when_synced(unsynced_);
  if (all_slots_) return shard.lock_table().release_all();
  for (const uint16_t slot : visit.slots) {
    if (is_atomic_) {
      shard.store().pins().unpin(slot);
    } else {
      shard.store().pins().release(slot);
    }
    if (visit.kept.empty()) shard.lock_table().release(slot);
  }
  shard.lock_table().unlock(visit.kept);
  shard.lock_table().depart(stay_);
}

}  // namespace quorate::coordinator
