#include "quorate/dispatch/transactions/transaction_participant.h"

#include <algorithm>
#include <boost/unordered/unordered_flat_set.hpp>
#include <iterator>
#include <optional>
#include <ranges>
#include <span>
#include <spdlog/spdlog.h>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/engine/arguments.h"
#include "quorate/dispatch/engine/remote_keys.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/routing/batch_run.h"
#include "quorate/dispatch/routing/peer_requests.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/dispatch/transactions/key_lock.h"
#include "quorate/object/codec.h"

#include "dispatch/transactions/change_applier.h"
#include "dispatch/transactions/versioned_reads.h"

namespace quorate::redis {
namespace {

// The gate of scripts that take turns. No key is of this slot.
constexpr uint16_t kTurnGate = object::kSlots;
constexpr uint64_t kWaitInTurnUs = 2'000'000;
constexpr uint64_t kSilenceLookUs = 500'000;

constexpr std::string_view kMalformed = "ERR this node cannot read what is to be done to the keys";
constexpr std::string_view kHeldNoLonger = "TRYAGAIN the keys are not held any more";
constexpr std::string_view kNotCertain = "TRYAGAIN the coordinator of the keys has just changed";

}  // namespace

struct TransactionParticipant::Part {
  object::NodeId from{};                          // that conducts the operation
  boost::unordered_flat_set<uint64_t> keys;       // held, by SlotLockTable::id_of()
  std::vector<uint16_t> slots;                    // of them
  boost::unordered_flat_set<uint64_t> announced;  // keys that holders of read leases know of
  std::vector<uint64_t> announcements;
  bool in_turn = false;
  bool arrived = false;
  bool acquires = false;  // a step does; it releases the rest if the part has ended meanwhile
  bool ended = false;
  bool names_life = false;  // by its number; an older conductor's are random
  bool changed = false;     // something, which was not only tried
  uint64_t heard_us = 0;
  uint64_t lost_us = 0;  // since when its conductor seems gone; 0: it does not
  uint64_t begin = 0;    // journal position
  uint64_t origin = 0;   // Request::origin of what was tried
  coordinator::PreparedChanges tried;
  // The database and name of a key that has got some pieces of DYN.RESTORE, but not the last.
  std::optional<std::pair<uint16_t, std::string>> partial;

  explicit Part(ShardEngine& engine)
      : tried(engine.store(), engine.coordinator().keys().actors()) {}

  bool holds(const object::Key& key) const {
    return keys.contains(coordinator::SlotLockTable::id_of(key));
  }
};

// From a step's coming to its answer.
class TransactionParticipant::Step : public std::enable_shared_from_this<Step> {
 public:
  Step(TransactionParticipant& parts, const object::NodeId& from, Done done)
      : parts_(parts),
        from_(from),
        engine_(parts.engine_),
        run_(std::make_shared<BatchRun>(engine_)),
        done_(std::move(done)) {}

  bool decode(std::string_view bytes) {
    object::ByteReader in(run_->hold(bytes));
    operation_ = in.fixed64();
    flags_ = in.byte();
    for (uint64_t left = in.count(2); left > 0 && in.ok(); --left) {
      const uint64_t db = in.varint();
      const std::string_view name = in.sized();
      if (db >= engine_.settings().databases) return false;
      keys_.push_back(object::Key::of(name, static_cast<uint16_t>(db), engine_.hash_seed()));
    }
    if (has(kMakes)) {
      making_ = std::make_shared<ChangeApplier>(engine_, coordinator::decode_changes(in));
      return in.finished() && keys_.empty();
    }
    if (has(kRemoteKeys)) guests_ = RemoteKeys::decode(in);
    std::vector<std::string_view> args;
    while (in.ok() && in.remaining() > 0) {
      if (decode_peer_request(in, *run_, args, guests_.get()) == 0) return false;
    }
    run_->seal();
    for (size_t i = 0; i < run_->size(); ++i) {
      const auto keys = run_->request(i).keys;
      if (keys.empty()) return false;
      for (size_t k = 0; k < keys.size(); ++k) {
        const bool away = guests_ != nullptr && (k >= guests_->size() || guests_->away(k));
        if (!away) keys_.push_back(keys[k]);
      }
    }
    const bool fits = guests_ == nullptr || (run_->size() == 1 && !keys_.empty() &&
                                             guests_->size() == run_->request(0).keys.size());
    return in.ok() && fits &&
           std::ranges::all_of(keys_, [&](const auto& key) { return is_here(key); });
  }

  void start() {
    if (has(kMakes)) return make();
    if (has(kBegins) && has(kTries)) parts_.end_earlier_incarnations(from_, operation_);
    const auto known = parts_.parts_.find(operation_);
    if (known != parts_.parts_.end()) {
      part_ = known->second;
    } else if (has(kBegins) &&
               !(parts_.closed_ && from_ != engine_.shard_cluster()->view()->self_id())) {
      part_ = std::make_shared<Part>(engine_);
      part_->from = from_;
      part_->names_life = has(kTries);
      part_->begin = engine_.store().journal().end_position();
      parts_.parts_[operation_] = part_;
      parts_.watch();
    } else {
      return refuse(kHeldNoLonger);
    }
    part_->heard_us = engine_.loop().clock().monotonic_us();
    std::ranges::copy_if(keys_, std::back_inserter(fresh_),
                         [&](const object::Key& key) { return !part_->holds(key); });
    const bool takes_turn = has(kTakesTurn) && !part_->in_turn;
    if (fresh_.empty() && !takes_turn) return run();
    if (part_->acquires || (yields() && is_contended())) return refuse(kLockedByOthers);
    part_->acquires = waits_ = true;
    std::ranges::sort(fresh_, {}, &object::Key::slot);
    earlier_slots_ = part_->slots.size();
    arrive(takes_turn);
    if (!waits_) return;
    registered_ = yields();
    for (size_t i = 0; registered_ && i < fresh_.size(); ++i) {
      parts_.yielding_[coordinator::SlotLockTable::id_of(fresh_[i])] = weak_from_this();
    }
    watch_wait();
  }

  void refuse(std::string_view text) {
    stop_waiting();
    if (!done_) return;
    std::string answer(1, static_cast<char>(Outcome::refused));
    answer += text;
    std::exchange(done_, nullptr)(answer);
  }

 private:
  using Need = coordinator::Admission::Need;

  coordinator::Admission& admission() { return engine_.shard_cluster()->admission(); }
  bool has(uint8_t flag) const { return (flags_ & flag) != 0; }
  bool is_here(const object::Key& key) const { return engine_.store().shape().owns(key.slot); }
  coordinator::SlotLockTable& lock_table() { return engine_.coordinator().lock_table(); }

  bool yields() const { return has(kTries) && has(kYields) && !has(kInTurn); }
  bool restores_piece() const {
    return run_->size() == 1 && run_->request(0).spec->full_name == "dyn.restore";
  }
  bool is_contended() {
    return std::ranges::any_of(std::span(fresh_).subspan(locked_), [&](const object::Key& key) {
      return lock_table().taken(key) ||
             parts_.yielding_.contains(coordinator::SlotLockTable::id_of(key));
    });
  }
  // The timeout ends deadlocks. It spares a step that is busy loading many cold keys.
  void watch_wait() {
    uint64_t timeout_us = has(kTakesTurn) || has(kInTurn) ? kWaitInTurnUs : kWaitUs;
    if (has(kTries) && has(kYields) && has(kInTurn)) timeout_us /= 2;
    engine_.run_after(timeout_us, [self = weak_from_this(), waiting = waiting_keys_] {
      const auto step = self.lock();
      if (step == nullptr || !step->waits_) return;
      const bool advances = step->waiting_keys_ != 0 && step->waiting_keys_ < waiting;
      advances ? step->watch_wait() : step->refuse(kLockedByOthers);
    });
  }
  void stop_waiting() {
    waits_ = false;
    if (!std::exchange(registered_, false)) return;
    for (const object::Key& key : fresh_)
      parts_.yielding_.erase(coordinator::SlotLockTable::id_of(key));
  }

  void arrive(bool takes_turn) {
    auto arrived = [self = shared_from_this(), takes_turn] {
      self->part_->arrived = true;
      takes_turn ? self->take_turn() : self->await_admission();
    };
    part_->arrived ? arrived() : lock_table().arrive(std::move(arrived));
  }
  void take_turn() {
    lock_table().acquire(kTurnGate, {}, [self = shared_from_this()] {
      self->part_->in_turn = true;
      self->await_admission();
    });
  }
  // While others still come and go: what is on its way to a key may need its gate. Each key by
  // itself, because a moment in which all are free may never come.
  void await_admission() {
    if (is_over()) return;
    waiting_keys_ = 1;
    const auto admitted = [self = shared_from_this()](const runtime::Status& status) {
      if (!status) {
        const runtime::Error& error = status.error();
        self->refuse(error.code != 0 ? unread_text(error) : error.message);
      }
      if (--self->waiting_keys_ == 0) self->lock_slots();
    };
    // An MSET that is not only prepared reads nothing, and its copies show that the promises held.
    const bool blind = !has(kTries) && has(kEnds) && run_->size() == 1 &&
                       run_->request(0).spec->full_name == "mset";
    admission().requests_came();
    for (const object::Key& key : fresh_) {
      const bool passes =
          admission().pass(key, Need::change, {}) &&
          (blind || admission().has_everything(key, coordinator::Admission::Certainty::to_read));
      if (passes) continue;
      ++waiting_keys_;
      admission().admit({&key, 1}, blind ? Need::change : Need::read_and_change, {}, admitted);
    }
    admitted({});
  }
  // In the order of the slots. There may be thousands, so a lock that is granted at once continues
  // this loop instead of calling it again.
  void lock_slots() {
    while (!is_over()) {
      const auto rest = std::span(fresh_).subspan(locked_);
      if (rest.empty()) return load();
      const uint16_t slot = rest.front().slot;
      const std::span keys(rest.begin(),
                           std::ranges::upper_bound(rest, slot, {}, &object::Key::slot));
      if (engine_.coordinator().ready(keys)) {
        lock(keys);
        continue;
      }
      in_loop_ = true;
      lock_table().acquire(slot, keys, [self = shared_from_this(), keys, slot] {
        self->lock(keys);
        self->lock_table().release(slot);
        if (!std::exchange(self->in_loop_, false)) self->lock_slots();
      });
      if (std::exchange(in_loop_, false)) return;
    }
  }
  // REQUIRES: the keys are of one slot, and no other command uses them.
  void lock(std::span<const object::Key> keys) {
    locked_ += keys.size();
    ids_.clear();
    for (const object::Key& key : keys) {
      const uint64_t id = coordinator::SlotLockTable::id_of(key);
      if (part_->keys.insert(id).second) ids_.push_back(id);
      const auto other = parts_.yielding_.find(id);
      const auto step = other == parts_.yielding_.end() ? nullptr : other->second.lock();
      if (step != nullptr && step.get() != this) step->refuse(kLockedByOthers);
    }
    lock_table().keep(ids_);
    const uint16_t slot = keys.front().slot;
    const auto earlier = part_->slots | std::views::take(earlier_slots_);
    if (std::ranges::find(earlier, slot) != earlier.end()) return;
    engine_.store().keep(slot);
    part_->slots.push_back(slot);
  }
  void load() {
    stop_waiting();
    waiting_keys_ = 1;
    const auto loaded = [self = shared_from_this()](const runtime::Status& status) {
      if (!status) self->refuse("ERR " + status.error().message);
      if (--self->waiting_keys_ != 0 || self->is_over()) return;
      self->part_->acquires = false;
      self->run();
    };
    for (const object::Key& key : keys_) {
      if (!engine_.store().needs_load(key)) continue;
      ++waiting_keys_;
      engine_.store().load(key, loaded);
    }
    loaded({});
  }

  // Whether it was answered, or its part has ended.
  bool is_over() {
    if (part_->ended) refuse(kHeldNoLonger);
    if (done_) return false;
    part_->acquires = false;
    if (part_->ended) parts_.release(*part_);
    return true;
  }

  void run() {
    coordinator::ShardCluster& cluster = *engine_.shard_cluster();
    // Whether what was only read was still so. Of changes their copies tell.
    const bool must_lead = !keys_.empty() || (has(kEnds) && !part_->changed);
    if (must_lead && !admission().rely_on(part_->slots)) {
      if (has(kEnds)) parts_.end(operation_);
      return refuse(kNotCertain);
    }
    if (has(kTries) && run_->size() != 0) {
      part_->origin = run_->request(0).origin;
      part_->tried.begin();
      run_->run_held();
      part_->tried.end();
    } else {
      const uint64_t changes = cluster.replicator().changes_made();
      run_->run_held();
      part_->changed = part_->changed || cluster.replicator().changes_made() != changes;
    }
    if (restores_piece() && run_->reply(0) == reply::kOk) {
      part_->partial.emplace(keys_[0].db, keys_[0].name);
      if (same_name(run_->request(0).args[4], "LAST")) part_->partial.reset();
    }
    if (!has(kEnds)) return announce_and_respond();
    parts_.end(operation_);
    finish_with_copies(part_->begin);
  }

  // Holders of read leases do not see the locks, so they must know of the keys before any other
  // part of the transaction can commit. A script locks its keys by steps without requests.
  void announce_and_respond() {
    bool may_write = run_->size() == 0;
    for (size_t i = 0; i < run_->size(); ++i) {
      may_write = may_write || run_->request(i).spec->may_write();
    }
    std::vector<object::Key> keys;
    std::ranges::copy_if(keys_, std::back_inserter(keys), [&](const object::Key& key) {
      return may_write && part_->announced.insert(coordinator::SlotLockTable::id_of(key)).second;
    });
    if (keys.empty()) return respond_and_keep_locks();
    part_->announcements.push_back(engine_.shard_cluster()->replica_reads().grants().announce(
        keys, [self = shared_from_this()] { self->respond_and_keep_locks(); }));
  }

  void respond_and_keep_locks() {
    auto done = [self = shared_from_this()] { self->finish(Outcome::done); };
    if (restores_piece()) {
      // The next piece also waits for the replicas that are not needed for the write quorum.
      return engine_.coordinator().after_turn(engine_.loop(), [self = shared_from_this(), done] {
        self->admission().when_send_window_opens(self->keys_[0].slot, done);
      });
    }
    // Of a value in parts no more than one is on its way to the replicas: what others write goes
    // behind it.
    const bool in_parts = guests_ != nullptr && guests_->wants_more();
    in_parts ? engine_.coordinator().after_turn(engine_.loop(), std::move(done))
             : engine_.coordinator().after_journal(std::move(done));
  }

  // Changes that were tried: here, if the keys are still held, or as any others.
  void make() {
    const auto known = parts_.parts_.find(operation_);
    if (known != parts_.parts_.end()) part_ = known->second;
    making_->prepare([self = shared_from_this()](const runtime::Status& status) {
      if (!status) return self->refuse("ERR " + status.error().message);
      const bool held = self->part_ != nullptr && !self->part_->ended && !self->part_->acquires;
      const bool known = held && std::ranges::all_of(self->making_->keys(), [&](const auto& key) {
                           return self->part_->holds(key);
                         });
      if (known && self->admission().rely_on(self->making_->slots())) {
        return self->made();
      }
      // Other commands get the keys before the changes are admitted, and must see them.
      if (known && !self->has(kIfHeld)) self->making_->apply_here();
      if (held) self->parts_.end(self->operation_);
      if (self->has(kIfHeld)) return self->refuse(kNotCertain);
      self->admission().admit(self->making_->keys(), Need::change, {},
                              [self](const runtime::Status& admitted) {
                                if (admitted) return self->made();
                                self->refuse(admitted.error().message);
                              });
    });
  }
  void made() {
    const uint64_t begin = engine_.store().journal().end_position();
    const auto status = making_->make(part_ == nullptr ? 0 : part_->origin);
    if (!status) return refuse("ERR " + status.error().message);
    if (part_ != nullptr) part_->tried.clear();
    if (has(kEnds)) parts_.end(operation_);
    finish_with_copies(begin);
  }

  void finish_with_copies(uint64_t begin) {
    const uint64_t end = engine_.store().journal().end_position();
    engine_.coordinator().after_turn(engine_.loop(), [self = shared_from_this(), begin, end] {
      const auto& window = self->engine_.shard_cluster()->replicator().window();
      self->finish(window.given_up(begin, end) ? Outcome::uncertain : Outcome::done);
    });
  }

  void finish(Outcome outcome) {
    std::string answer;
    object::ByteWriter out(answer);
    out.byte(static_cast<uint8_t>(outcome) | (has(kTries) ? kTried : 0));
    for (size_t i = 0; i < run_->size(); ++i) out.sized(run_->reply(i));
    if (has(kTries)) coordinator::encode_changes(part_->tried.take_new(), out);
    if (guests_ != nullptr) guests_->encode_requests(out);
    if (done_) std::exchange(done_, nullptr)(answer);
  }

  TransactionParticipant& parts_;
  const object::NodeId from_;
  ShardEngine& engine_;
  const std::shared_ptr<BatchRun> run_;
  Done done_;  // null: it was answered
  uint64_t operation_ = 0;
  uint8_t flags_ = 0;
  std::vector<object::Key> keys_, fresh_;  // all; those that the part lacked, by slot
  std::unique_ptr<RemoteKeys> guests_;
  std::shared_ptr<ChangeApplier> making_;
  std::shared_ptr<Part> part_;
  size_t waiting_keys_ = 0;
  size_t locked_ = 0;                       // of fresh_
  size_t earlier_slots_ = 0;                // of the part's, from earlier steps
  coordinator::SlotLockTable::KeyIds ids_;  // scratch
  bool waits_ = false;                      // for admission or for locks
  bool registered_ = false;                 // in yielding_
  bool in_loop_ = false;                    // lock_slots() is asking for a slot
};

TransactionParticipant::~TransactionParticipant() = default;

// ---- at the conductor

// The lower half counts: at thousands of operations a second random numbers would collide.
uint64_t TransactionParticipant::next_transaction_id() {
  const uint64_t life = std::hash<std::string_view>()(engine_.control().info().run_id);
  return (life << 32) | (engine_.coordinator().next_transaction_id() & UINT32_MAX);
}

// ---- at a coordinator

void TransactionParticipant::serve(cluster::PeerCalls& calls) {
  calls.serve(cluster::PeerService::transaction_step,
              [this](const object::NodeId& from, std::string_view step,
                     cluster::PeerCalls::Reply reply) { take(from, step, reply); });
  records_.serve(calls);
  serve_versioned_reads(engine_, calls);
  serve_piece_support(calls);
}

bool TransactionParticipant::holds(uint64_t operation, const object::Key& key) const {
  const auto at = parts_.find(operation);
  return at != parts_.end() && at->second->holds(key);
}

void TransactionParticipant::take(const object::NodeId& from, std::string_view step, Done done) {
  const auto taken = std::make_shared<Step>(*this, from, std::move(done));
  taken->decode(step) ? taken->start() : taken->refuse(kMalformed);
}

void TransactionParticipant::end(uint64_t operation) {
  const auto at = parts_.find(operation);
  if (at == parts_.end()) return;
  const std::shared_ptr<Part> part = at->second;
  parts_.erase(at);
  part->ended = true;
  for (const uint64_t number : part->announcements) {
    engine_.shard_cluster()->replica_reads().grants().end_announcement(number);
  }
  part->acquires ? unlock_keys(*part) : release(*part);
  engine_.clients().check_drained();
}

// The node that began it is gone, and cannot remove a key that it has restored in part.
void TransactionParticipant::end_orphaned(uint64_t operation) {
  const auto at = parts_.find(operation);
  if (at == parts_.end()) return;
  const Part& part = *at->second;
  if (part.partial && engine_.shard_cluster()->admission().rely_on(part.slots)) {
    const auto& [db, name] = *part.partial;
    const object::Key key = object::Key::of(name, db, engine_.hash_seed());
    const std::string_view words[] = {"del", name};
    BatchRun removal(engine_);
    removal.add(
        {.spec = engine_.commands().find(words), .args = words, .keys = {&key, 1}, .db = db});
    removal.run_held();
  }
  end(operation);
}

void TransactionParticipant::unlock_keys(Part& part) {
  for (const uint16_t slot : std::exchange(part.slots, {})) engine_.store().let_go(slot);
  const coordinator::SlotLockTable::KeyIds keys(part.keys.begin(), part.keys.end());
  part.keys.clear();
  engine_.coordinator().lock_table().let_go(keys);
}

void TransactionParticipant::release(Part& part) {
  unlock_keys(part);
  coordinator::SlotLockTable& lock_table = engine_.coordinator().lock_table();
  if (std::exchange(part.in_turn, false)) lock_table.release(kTurnGate);
  if (std::exchange(part.arrived, false)) lock_table.depart();
}

void TransactionParticipant::begin_prepare(uint64_t operation, uint64_t origin) {
  const auto at = parts_.find(operation);
  if (at == parts_.end()) return;
  at->second->origin = origin;
  at->second->tried.begin();
}

TransactionChanges TransactionParticipant::end_prepare(uint64_t operation) {
  const auto at = parts_.find(operation);
  if (at == parts_.end()) return {};
  at->second->tried.end();
  return at->second->tried.take_new();
}

void TransactionParticipant::end_earlier_incarnations(const object::NodeId& node,
                                                      uint64_t operation) {
  if (std::exchange(lives_[node], operation >> 32) == operation >> 32) return;
  std::vector<uint64_t> earlier;
  for (const auto& [of, part] : parts_) {
    const bool earlier_life = part->names_life && of >> 32 != operation >> 32;
    if (part->from == node && earlier_life) earlier.push_back(of);
  }
  for (const uint64_t of : earlier) {
    if (!records_.has(of)) end_orphaned(of);
  }
}

bool TransactionParticipant::is_overtaken(const Part& part) const {
  const cluster::ClusterView& view = *engine_.shard_cluster()->view();
  return std::ranges::any_of(part.slots,
                             [&](uint16_t slot) { return !view.self_coordinates(slot); });
}

std::vector<uint16_t> TransactionParticipant::before_promises() {
  records_.apply_here();
  std::vector<uint16_t> withheld;
  for (const auto& [operation, part] : parts_) {
    if (part->tried.empty() || !is_overtaken(*part)) continue;
    withheld.insert(withheld.end(), part->slots.begin(), part->slots.end());
  }
  return withheld;
}

// Another node coordinates slots of these parts now. What was read here does not count any more,
// and that node's own changes would wait here for the keys, while the operation waits for that
// node. One that has tried changes stays: it may have been decided.
void TransactionParticipant::end_overtaken_parts() {
  std::vector<uint64_t> overtaken;
  for (const auto& [operation, part] : parts_) {
    if (!part->changed && part->tried.empty() && is_overtaken(*part))
      overtaken.push_back(operation);
  }
  for (const uint64_t operation : overtaken) end(operation);
}

// An undecided operation of a conductor that is gone has done nothing. But another node may have a
// record that says otherwise, and then comes with its changes.
void TransactionParticipant::look() {
  end_overtaken_parts();
  records_.look();
  const uint64_t now = engine_.loop().clock().monotonic_us();
  std::vector<uint64_t> lost;
  for (const auto& [operation, part] : parts_) {
    const bool gone =
        !engine_.shard_cluster()->seems_there(part->from) || now > part->heard_us + kSilenceUs;
    if (!gone) {
      part->lost_us = 0;
    } else if (part->lost_us == 0) {
      part->lost_us = now;
    } else if (now > part->lost_us + kRecordedUs) {
      lost.push_back(operation);
    }
  }
  for (const uint64_t operation : lost) {
    spdlog::warn("An operation lets its keys go: the node that conducts it does not answer");
    end_orphaned(operation);
  }
}

void TransactionParticipant::watch() {
  if (timer_ != nullptr || parts_.empty()) return;
  timer_ = engine_.loop().start_timer(kSilenceLookUs, 0, [this] {
    const auto timer = std::move(timer_);
    look();
    watch();
  });
}

}  // namespace quorate::redis
