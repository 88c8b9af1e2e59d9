#include "quorate/coordinator/replication/change_intake.h"

#include <algorithm>
#include <array>
#include <boost/container/small_vector.hpp>
#include <list>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "quorate/runtime/assert.h"
#include "quorate/runtime/log.h"
#include "quorate/storage/store/element_prefetch.h"
#include "quorate/storage/store/memory/memory_waiters.h"
#include "quorate/storage/store/portion_load.h"

#include "coordinator/locks/slot_queues.h"

namespace quorate::coordinator {

// ChangeChunk collects a few changes of a batch, so that their keys can be prefetched together
// instead of stalling on one cache miss after the other. It accepts only the kinds of change whose
// string views all point into the batch, so that they stay valid while further changes are decoded.
class ChangeChunk {
 public:
  struct Item {
    object::Change change;
    object::Key key;
    boost::container::small_vector<object::Dot, 2> superseded;
  };

  static bool accepts(const object::Change& change) {
    return change.kind <= object::ChangeKind::remove || change.kind == object::ChangeKind::expiry;
  }
  bool full() const { return size_ == items_.size(); }

  // Appends a change. REQUIRES: accepts(change), !full(), and the batch that the change points into
  // stays valid until clear().
  void add(const object::Change& change, const object::Key& key) {
    QUORATE_ASSERT(!full());
    Item& item = items_[size_++];
    item.change = change;
    item.key = key;
    item.superseded.assign(change.superseded.begin(), change.superseded.end());
    item.change.superseded = {item.superseded.data(), item.superseded.size()};
  }

  void prefetch(const storage::ShardStore& store) {
    store.prefetch(0, size_, storage::ShardStore::For::change,
                   [this](size_t i) -> const auto& { return items_[i].key; });
    for (const Item& item : items()) {
      const std::string_view id = item.change.element;
      if (!id.empty() && !storage::is_ordered(id))
        elements_.add(store.find(item.key), id.substr(1));
    }
    elements_.run();
  }

  std::span<const Item> items() const { return {items_.data(), size_}; }
  void clear() { size_ = 0; }

 private:
  // Each item prefetches about 600 bytes, and all of them must fit into the core's private caches.
  static constexpr size_t kItems = 32;

  std::array<Item, kItems> items_;
  size_t size_ = 0;
  storage::ElementPrefetch elements_;
};

struct ChangeIntake::Flush {
  ChangeSender from;
  std::shared_ptr<object::OwnedChange> kept;
  ShardScheduler::Run done;
};

// The state of one batch, which lives until all its changes are applied.
class ChangeIntake::Batch : public std::enable_shared_from_this<Batch> {
 public:
  // `accept` and `finish` are null unless the batch comes from apply_whole().
  Batch(ChangeIntake& intake, const ChangeSender& from, std::string_view body, Accept accept,
        Done done, Finish finish = nullptr)
      : intake_(intake),
        from_(from),
        body_(body),
        omits_values_(object::ChangeReader::omits_values(body)),
        accept_(std::move(accept)),
        done_(std::move(done)),
        finish_(std::move(finish)) {}

  void start() {
    auto reader = object::ChangeReader::open(body_);
    if (!reader) return refuse(reader.error().message);
    reader_.emplace(std::move(*reader));
    if (waits_for_memory()) {
      keep_body();
      return memory_waiters().add([self = shared_from_this()] { self->intern(); });
    }
    intern();
    if (state_ < State::applying) keep_body();
  }

  // Applies a batch of apply_whole() once it is first in the queue. Returns false if it must wait.
  bool advance() {
    if (state_ == State::ready) load_keys();
    if (state_ == State::ready && omits_values_ && !has_bases()) end(Applied::later);
    if (state_ == State::ready && accept_()) apply_all(handles_);
    if (state_ != State::ready && state_ != State::applied) return false;
    for (const uint64_t hash : std::exchange(retained_, {}))
      intake_.store().pins().allow_demotion(hash);
    state_ = State::applied;
    return true;
  }

 private:
  using SlotParts = std::map<uint16_t, std::list<object::OwnedChange>>;
  // Only a batch of apply_whole() is ever `loading` or `ready`.
  enum class State : uint8_t { interning, loading, ready, applying, applied };

  storage::MemoryWaiters& memory_waiters() const {
    return *intake_.store().workers().memory_waiters;
  }

  // Whether the batch must wait for free memory. With `maxmemory`, a shortage delays only repairs
  // and an elected leader's log entries (ChangeSender::repairs). Without `maxmemory` it delays all
  // batches, or the kernel might kill the process. Every batch also waits behind earlier waiters,
  // and while compression lags, because that is brief and avoids needless evictions.
  bool waits_for_memory() const {
    if (!memory_waiters().empty() || memory_waiters().is_compressor_behind()) return true;
    const bool may_wait = from_.repairs || intake_.store().settings().memory_bytes_max == 0;
    return may_wait && memory_waiters().is_memory_short();
  }

  void intern() {
    intake_.directory_.intern(
        reader_->actors(),
        [self = shared_from_this()](runtime::Result<std::vector<object::ActorId>> handles) {
          if (!handles) return self->end(Applied::later);
          if (!self->accept_) return self->apply_all(*handles);
          self->handles_ = *std::move(handles);
          self->state_ = State::ready;
          if (self->intake_.whole_batches_.front() != self) self->load_keys();
          self->intake_.advance_whole_batches();
        });
  }

  // Copies the body. That is needed only in the rare case that it is decoded after start() returns.
  void keep_body() {
    kept_body_ = body_;
    reader_.emplace(std::move(*object::ChangeReader::open(kept_body_)));
  }

  // Waits for the keys that are on disk or locked. All keys of the batch are then kept in memory,
  // so a key that is not found afterwards does not exist.
  void load_keys() {
    ShardScheduler& scheduler = intake_.scheduler_;
    if (scheduler.lock_table().idle() && intake_.store().cold_rows() == 0) return;
    std::vector<uint64_t> hashes;
    std::vector<std::shared_ptr<object::OwnedChange>> absent;
    object::ChangeReader reader = reader_.value();
    for (object::Change change; reader.next_untranslated(handles_, change).value_or(false);) {
      if (!is_for_this_shard(change)) break;
      const object::Key key = key_of(change);
      hashes.push_back(key.hash);
      const bool is_repeated = !absent.empty() && key_of(absent.back()->change) == key;
      const bool is_ready =
          retained_.empty() ? scheduler.ready({&key, 1}) : !scheduler.lock_table().taken(key);
      if (object::is_flush(change.kind) || is_repeated || is_ready) continue;
      absent.push_back(std::make_shared<object::OwnedChange>(
          object::Change{.slot = change.slot, .db = change.db, .key = change.key}));
    }
    if (absent.empty()) return;
    if (retained_.empty()) {
      retained_ = std::move(hashes);
      for (const uint64_t hash : retained_) intake_.store().pins().keep_resident(hash);
    }
    state_ = State::loading;
    missing_ = absent.size();
    for (const auto& kept : absent) {
      scheduler.when_ready(key_of(kept->change),
                           [self = shared_from_this(), kept](const runtime::Status& status) {
                             self->keep_first_error(status);
                             if (--self->missing_ != 0) return;
                             if (!self->status_) return self->end(Applied::later);
                             self->state_ = State::ready;
                             self->intake_.advance_whole_batches();
                           });
    }
  }

  // A change of a TTL may omit the key's value. Returns whether each such value (its base) is in
  // the store, or comes with this batch.
  bool has_bases() {
    const storage::ShardStore& store = intake_.store();
    std::vector<std::pair<uint16_t, object::Dot>> coming, missing;
    object::ChangeReader reader = reader_.value();
    for (object::Change change; reader.next_untranslated(handles_, change).value_or(false);) {
      if (!is_for_this_shard(change)) break;
      if (store.clocks().covers(change.slot, change.dot)) continue;
      coming.emplace_back(change.slot, change.dot);
      if (change.kind == object::ChangeKind::expiry &&
          !store.merger().can_apply_expiry(key_of(change), change)) {
        missing.emplace_back(change.slot, change.superseded.front());
      }
    }
    if (missing.empty()) return true;
    std::ranges::sort(coming);
    return std::ranges::all_of(
        missing, [&](const auto& base) { return std::ranges::binary_search(coming, base); });
  }

  void apply_all(std::span<const object::ActorId> handles) {
    state_ = State::applying;
    missing_ = 1;
    ChangeChunk& chunk = *intake_.chunk_;
    chunk.clear();
    SlotParts delayed = slots_to_delay(handles);
    object::Change change;
    for (;;) {
      const auto more = reader_->next(handles, change);
      if (!more) return refuse(more.error().message);
      if (!*more) break;
      if (!is_for_this_shard(change)) {
        return refuse("a change names a slot or database that this shard does not have");
      }
      if (const auto part = delayed.find(change.slot); part != delayed.end()) {
        part->second.emplace_back(change);
        continue;
      }
      const bool chunked = ChangeChunk::accepts(change);
      if (chunked) chunk.add(change, key_of(change));
      if (!chunked || chunk.full()) apply_chunk(chunk);
      if (object::is_flush(change.kind)) {
        apply_flush(change);
      } else if (!chunked) {
        apply_change(change, key_of(change));
      }
    }
    apply_chunk(chunk);
    for (auto& [slot, changes] : delayed) apply_in_order(std::move(changes));
    one_done({});
  }

  // Returns the slots whose changes must be queued to keep their order (keep_slot_order()), because
  // one of them has to wait. Each slot maps to an empty list, which the caller fills.
  SlotParts slots_to_delay(std::span<const object::ActorId> handles) {
    SlotParts parts;
    const SlotQueues* const queues = intake_.slot_queues_.get();
    if (queues == nullptr) return parts;
    const SlotLockTable& locks = intake_.scheduler_.lock_table();
    if (queues->empty() && locks.idle() && intake_.store().cold_rows() == 0) return parts;
    object::ChangeReader reader = *reader_;
    for (object::Change change; reader.next_untranslated(handles, change).value_or(false);) {
      if (!is_for_this_shard(change)) break;
      const object::Key key = key_of(change);
      const bool is_cold = !object::is_flush(change.kind) && intake_.store().needs_load(key);
      if (is_cold || locks.closed(key) || queues->has_tasks(key.slot)) parts.try_emplace(key.slot);
    }
    return parts;
  }

  void apply_in_order(std::list<object::OwnedChange> changes) {
    std::vector<object::Key> keys;
    for (const object::OwnedChange& kept : changes) {
      const object::Key key = key_of(kept.change);
      if (keys.empty() || keys.back() != key) keys.push_back(key);
    }
    ++missing_;
    intake_.slot_queues_->add(std::move(keys), [this, self = shared_from_this(),
                                                changes = std::move(changes)](const auto& status) {
      for (const object::OwnedChange& kept : changes) {
        if (!status) break;
        const object::Change& change = kept.change;
        if (object::is_flush(change.kind)) {
          apply_flush(change);
        } else {
          keep_first_error(intake_.apply(from_, change, key_of(change).hash));
        }
      }
      one_done(status);
    });
  }

  bool is_for_this_shard(const object::Change& change) {
    const auto& shape = intake_.store().shape();
    return shape.owns(change.slot) && change.db < shape.databases;
  }

  void apply_chunk(ChangeChunk& chunk) {
    chunk.prefetch(intake_.store());
    for (const auto& item : chunk.items()) apply_change(item.change, item.key);
    chunk.clear();
  }

  void apply_change(const object::Change& change, const object::Key& key) {
    const bool ready = accept_ != nullptr || intake_.scheduler_.ready({&key, 1});
    if (ready) return keep_first_error(intake_.apply(from_, change, key.hash));
    ++missing_;
    apply_later(std::make_shared<object::OwnedChange>(change));
  }

  void apply_later(const std::shared_ptr<object::OwnedChange>& kept) {
    intake_.scheduler_.when_ready(
        key_of(kept->change), [self = shared_from_this(), kept](const runtime::Status& status) {
          const object::Change& change = kept->change;
          const uint64_t hash = self->key_of(change).hash;
          self->one_done(status ? self->intake_.apply(self->from_, change, hash) : status);
        });
  }

  void apply_flush(const object::Change& change) {
    if (!intake_.store().flusher().needs_keys(change)) {
      return keep_first_error(intake_.apply(from_, change, 0));
    }
    ++missing_;
    intake_.queue_flush(
        {from_, std::make_shared<object::OwnedChange>(change),
         [self = shared_from_this()](const runtime::Status& status) { self->one_done(status); }});
  }

  object::Key key_of(const object::Change& change) {
    const uint64_t seed = intake_.store().shape().hash_seed;
    return {change.key, object::key_hash(change.key, seed), change.slot, change.db};
  }

  void keep_first_error(const runtime::Status& status) {
    if (!status && status_) status_ = status;
  }
  void one_done(const runtime::Status& status) {
    keep_first_error(status);
    QUORATE_ASSERT(missing_ > 0);
    if (--missing_ != 0) return;
    if (status_ && finish_) status_ = finish_();
    if (!status_) return end(Applied::later);
    intake_.scheduler_.after_journal([self = shared_from_this()] { self->end(Applied::yes); });
    leave_queue();
  }
  void leave_queue() {
    if (std::exchange(state_, State::applied) != State::applied && accept_) {
      intake_.advance_whole_batches();
    }
  }

  void refuse(const std::string& why) {
    spdlog::warn("Changes from another node cannot be applied: {}", why);
    end(Applied::malformed);
  }
  void end(Applied applied) {
    if (done_) std::exchange(done_, nullptr)(applied);
    leave_queue();
  }

  ChangeIntake& intake_;
  const ChangeSender from_;
  const std::string_view body_;  // valid until start() returns
  const bool omits_values_;
  std::string kept_body_;
  State state_ = State::interning;
  Accept accept_;
  Done done_;
  Finish finish_;
  std::vector<object::ActorId> handles_;  // only for apply_whole()
  std::vector<uint64_t> retained_;        // hashes of the keys that the batch pins in memory
  std::optional<object::ChangeReader> reader_;
  runtime::Status status_;
  size_t missing_ = 0;
};

ChangeIntake::ChangeIntake(ShardScheduler& scheduler, ActorDirectory& directory,
                           OnApplied on_applied)
    : scheduler_(scheduler),
      directory_(directory),
      on_applied_(std::move(on_applied)),
      chunk_(std::make_unique<ChangeChunk>()) {}

ChangeIntake::~ChangeIntake() = default;

void ChangeIntake::keep_slot_order() { slot_queues_ = std::make_unique<SlotQueues>(scheduler_); }

void ChangeIntake::apply_batch(const ChangeSender& from, std::string_view batch, Done done) {
  std::make_shared<Batch>(*this, from, batch, nullptr, std::move(done))->start();
}

void ChangeIntake::apply_whole(const ChangeSender& from, std::string_view batch, Accept accept,
                               Done done, Finish finish) {
  const auto whole = std::make_shared<Batch>(*this, from, batch, std::move(accept), std::move(done),
                                             std::move(finish));
  whole_batches_.push_back(whole);
  whole->start();
}

void ChangeIntake::advance_whole_batches() {
  if (std::exchange(advancing_, true)) return;
  while (!whole_batches_.empty() && whole_batches_.front()->advance()) whole_batches_.pop_front();
  advancing_ = false;
}

runtime::Status ChangeIntake::apply(const ChangeSender& from, const object::Change& change,
                                    uint64_t hash, bool all_loaded) {
  if (admit_ && !admit_(change, hash, from)) {
    return runtime::fail("the slot cannot be changed here now");
  }
  const uint64_t position = store().journal().end_position();
  auto status = store().merger().apply(change, all_loaded);
  if (status) on_applied_(change, hash, from, store().journal().end_position() != position);
  return status;
}

void ChangeIntake::queue_flush(Flush flush) {
  flushes_.push_back(std::make_unique<Flush>(std::move(flush)));
  if (flushes_.size() == 1) next_flush();
}

void ChangeIntake::next_flush() {
  QUORATE_ASSERT(!flushes_.empty());
  store().pins().pin(flushes_.front()->kept->change.slot);
  load_for_flush(0);
}

void ChangeIntake::load_for_flush(uint64_t from) {
  const object::Change& flush = flushes_.front()->kept->change;
  storage::load_portion(store(), flush.slot, flush.db, from, [this](const auto& portion) {
    if (!portion) return flush_loaded(std::unexpected(portion.error()));
    if (portion->end) return load_for_flush(*portion->end);
    if (slot_queues_ == nullptr) return flush_loaded({});
    const object::Change& loaded = flushes_.front()->kept->change;
    slot_queues_->add({{{}, 0, loaded.slot, loaded.db}}, [this](const auto&) { flush_loaded({}); });
  });
}

void ChangeIntake::flush_loaded(const runtime::Status& status) {
  const std::unique_ptr<Flush> flush = std::move(flushes_.front());
  const object::Change& change = flush->kept->change;
  // All keys that can be read are in memory now.
  runtime::Status applied = status ? apply(flush->from, change, 0, true) : status;
  store().pins().unpin(change.slot);
  flush->done(std::move(applied));
  flushes_.pop_front();
  // The next flush starts in a later task of the event loop, so that the keys loaded for this flush
  // can leave memory first.
  if (!flushes_.empty()) scheduler_.loop().post([this] { next_flush(); });
}

}  // namespace quorate::coordinator
