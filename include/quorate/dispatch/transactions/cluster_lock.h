// ClusterLock: keys of any nodes of a cluster, held for one operation.
//
// take() first asks all shards that coordinate the keys at once, and none of them waits for a lock.
// After a conflict it asks them one after the other, in an order that is the same on all nodes, so
// that operations do not wait for each other in a circle. If one refuses, because others hold them
// for long or it is not certain to coordinate them, all are released and it begins anew, for five
// seconds at most. run() then sends requests to where their keys are held;
// one that brings another key holds that, too. They are only tried there: end() has what they
// changed made, all or nothing, and releases everything (docs/internals/cluster.md, "Whole
// operations").
//
// While it lasts every shard hears of it each second, else it would release the keys.
// It owns itself while something is under way. Thread: the shard where the operation began. See
// transaction_participant.h for what the other side does, and docs/internals/cluster.md.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/dispatch/engine/remote_keys.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/routing/batch_run.h"
#include "quorate/dispatch/routing/destination.h"
#include "quorate/dispatch/transactions/change_delivery.h"
#include "quorate/dispatch/transactions/transaction_participant.h"

namespace quorate::redis {

// The reply if an operation ended uncertain.
inline constexpr std::string_view kInPart =
    "-UNCERTAIN a node failed meanwhile: the command may take effect, or a part of it\r\n";

class ClusterLock : public std::enable_shared_from_this<ClusterLock> {
 public:
  using Outcome = TransactionParticipant::Outcome;
  using Ended = std::move_only_function<void(Outcome)>;
  using Taken = std::move_only_function<void(const runtime::Status& status,
                                             const std::shared_ptr<ClusterLock>& hold)>;

  // `in_turn`: of a script that may use other keys than these.
  ClusterLock(ShardEngine& home, std::span<const object::Key> keys, bool in_turn);

  // Whether one shard of one node coordinates all keys.
  bool has_one_place();
  // Instead of all that follows: that shard locks the keys, runs the request and unlocks them.
  // `refused` means that nothing was done. REQUIRES: has_one_place().
  using Ran = std::move_only_function<void(Outcome outcome, std::string_view reply)>;
  void run_in_one_step(const Request& request, Ran ran);

  // Before take(): it then waits longer for keys that others have locked, 30 s in all, and fails as
  // soon as `is_final` says so of a refusal.
  using IsFinal = std::move_only_function<bool(std::string_view refusal)>;
  void outlast_contention(IsFinal is_final) { is_final_ = std::move(is_final); }
  // The error is the text of a reply; then nothing is held. What the keys view must stay until
  // then.
  void take(Taken taken);
  // A number of the place where the slot is held, or is going to be.
  size_t place_of(uint16_t slot);
  // Whether the key is held on this very shard.
  bool is_here(const object::Key& key) const;

  // What commands change on this very shard in this turn, without run(), is tried, too. `origin`:
  // Request::origin.
  void begin_prepare(uint64_t origin) { home_.participant().begin_prepare(id_, origin); }
  void end_prepare();
  // Whether something was tried and is not made yet.
  bool has_changes() const;
  // Has it made now, and goes on: what comes then is about all keys, or too large to be tried.
  void make(runtime::Task made);
  // What is too large to be tried stays as soon as it has run.
  void set_prepares(bool on) { tries_ = on; }

  // Calls `ran` when the requests have run, with their replies in `run`: errors if they were
  // refused. `remote_keys`: of the only request, if it has some.
  void run(size_t place, std::shared_ptr<BatchRun> run, RemoteKeys* remote_keys, runtime::Task ran);
  // Calls `ended` when everything may be answered for. `refused`: something was, and nothing was
  // changed. `uncertain`: it may have taken effect in part.
  void end(Ended ended);
  // What the client is told of an operation that ended so, and would else have had that reply.
  static std::string_view reply_after(Outcome outcome, std::string_view reply);
  // The same as end(), and nothing is made that was only tried.
  void give_up(Ended ended) {
    refused_ = true;
    end(std::move(ended));
  }
  // Whether a place has refused a step, or has not responded.
  bool was_refused() const { return refused_; }
  // Something was changed on this shard, without run().
  void note_change() { changed_ = true; }

 private:
  using Response = TransactionParticipant::Response;
  struct Place {
    Destination at;
    bool asked = false;
    bool tries = false;                  // it is known to; an older node does not
    std::vector<object::Key> keys = {};  // that take() locks there
    TransactionChanges changes = {};     // that it has tried
    bool has_changes() const { return !changes.empty(); }
  };

  void find_places();
  void begin();
  void take_all();
  void take_in_order();
  // REQUIRES: `answered` owns this.
  void lock(size_t place, uint8_t flags, TransactionParticipant::Responded answered);
  void take_next(size_t next);
  void give_way(const std::string& why);
  void renew();
  std::string head(size_t place, uint8_t flags, std::span<const object::Key> keys) const;
  void send(size_t place, std::string step, TransactionParticipant::Responded answered);
  void note_changes(size_t place, object::ByteReader& in);
  // Ends the parts of places that have changed nothing, or of all.
  enum class Which : uint8_t { unchanged, all };
  void release(Which which, Ended ended);
  bool is_overtaken() const;
  void make_at_one_place(Ended ended);
  void decide(ChangeDelivery::Then then, ChangeDelivery::Made made);

  ShardEngine& home_;
  const std::span<const object::Key> keys_;
  const bool in_turn_;
  uint64_t id_ = 0;
  uint64_t deadline_us_ = 0, contention_deadline_us_ = 0;
  IsFinal is_final_;        // null unless it outlasts contention
  bool contended_ = false;  // it has waited for a lock in vain
  size_t missing_ = 0;      // responses to take_all()
  std::vector<Place> places_;
  boost::unordered_flat_map<uint16_t, size_t> place_of_slot_;
  std::vector<size_t> order_;  // of places to take
  Taken taken_;
  std::unique_ptr<runtime::Timer> renewal_;
  bool tries_ = true;
  bool changed_ = false;                 // something stays, whatever becomes of the rest
  bool refused_ = false, lost_ = false;  // a step was
};

}  // namespace quorate::redis
