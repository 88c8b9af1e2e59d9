// Operation: a request over several keys that are not all at hand where its connection is.
//
// It holds the slots of all keys (SlotLock) and runs the request, or the commands of a transaction
// in their order, each where its keys live: as a whole, in one part a key (SplitRequest), or on one
// shard with the others' keys as guests (RemoteKeys). So the whole is atomic for all other clients.
// A large value that goes to another key does so in parts, and nobody else waits for it.
// After a crash of a lone node all of it is there or nothing. In a cluster the keys may be on any
// nodes (ClusterLock); if one of them fails meanwhile the reply is -UNCERTAIN.
//
// It owns itself. Thread: the connection's shard.
#pragma once

#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/coordinator/locks/slot_lock.h"
#include "quorate/dispatch/engine/database_move.h"
#include "quorate/dispatch/engine/remote_keys.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/routing/batch_run.h"
#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/dispatch/transactions/cluster_lock.h"
#include "quorate/protocol/resp/reply_sink.h"

#include "dispatch/routing/single_key_pop.h"
#include "dispatch/routing/split_request.h"

namespace quorate::redis {

class DistributedTransaction : public std::enable_shared_from_this<DistributedTransaction> {
 public:
  // `whole` gets the reply when everything may be answered for.
  // `any_keys`: of a transaction that may use others than it names.
  static void start(ShardEngine& home, const Request& request, std::shared_ptr<ReplySink> whole,
                    bool any_keys = false);
  // The same in a cluster for MSET, DEL and the other commands that SplitRequest divides. Such a
  // command outlasts contention for its keys, changes nothing if it fails for one of them, and is
  // handed to `run_per_key` if it cannot be atomic any more.
  static void start_divisible(ShardEngine& home, const Request& request,
                              std::shared_ptr<ReplySink> whole, RunPerKey run_per_key);
  // The same as start() for a caller that holds all slots of the process or, in a cluster, has a
  // hold.
  static void start_held(ShardEngine& home, const Request& request,
                         std::shared_ptr<ReplySink> whole, std::shared_ptr<ClusterLock> hold);

  DistributedTransaction(ShardEngine& home, std::shared_ptr<ReplySink> whole)
      : home_(home), whole_(std::move(whole)), databases_(home.databases()) {}

 private:
  // What one place runs, and where its replies go.
  struct Step {
    std::shared_ptr<BatchRun> run;
    std::vector<std::shared_ptr<ReplySink>> sinks;
  };
  using Next = void (DistributedTransaction::*)(size_t command, std::string_view reply);

  void write_in_one_step(std::shared_ptr<ClusterLock> hold);
  void hold_in_cluster(std::shared_ptr<ClusterLock> hold = nullptr);
  void start_again();
  void run_alone();
  void held(const runtime::Status& status);
  void begin();
  void compare_watched();
  void run_transaction();
  // The commands that are left.
  void go_on();
  void answer(std::string_view reply);
  void replied(size_t command, std::string_view reply);
  void finish(std::string_view reply);
  void finish_in_cluster(std::string reply);
  void take_from(size_t key);
  void run_at_home();
  void follow(const DatabaseMove& move);
  void bring_guests(std::string part);
  void accept_guest(std::span<const size_t> positions, std::string_view reply);
  void run_with_guests();
  void run_for_guests(size_t command, std::string_view reply);
  void keep_keys();

  bool is_together(const Request& request) const;
  // Numbers places: those of the hold in a cluster, from 1 on, else shards.
  size_t place_of(const object::Key& key) const;
  // Owns this operation. So it must not be kept here: what is cut off would never be freed.
  std::shared_ptr<ReplySink> then(Next next, size_t command);
  // To the step of its place, or in parts to several.
  void add(const Request& request, const std::shared_ptr<ReplySink>& sink);
  void add_to(size_t place, const Request& request, std::shared_ptr<ReplySink> sink);
  void run();
  void run_here(ShardEngine& engine, Step step);
  void run_in_cluster(size_t place, Step step);

  ShardEngine& home_;
  const std::shared_ptr<ReplySink> whole_;
  const cluster::DatabaseMap databases_;  // that the request knows
  RequestCopies request_;
  ExecPlan plan_;                                // of a transaction
  std::shared_ptr<coordinator::SlotLock> hold_;  // null: the caller's, or in a cluster
  std::shared_ptr<ClusterLock> cluster_lock_;    // null: on a lone node
  bool ends_hold_ = false;                       // else it is the caller's
  bool any_keys_ = false;                        // may be used
  RunPerKey run_per_key_;                        // null unless it began with start_divisible()
  unsigned tries_left_ = 10;
  std::vector<Step> steps_;  // by place
  std::vector<Request> commands_;
  std::vector<std::string> replies_;    // of the commands
  size_t next_ = 0, answered_ = 0;      // of both
  bool waits_ = false;                  // commands_[next_], for the replies before its own
  bool as_array_ = false;               // the replies
  std::unique_ptr<RemoteKeys> guests_;  // of commands_[next_]
  size_t missing_guests_ = 0;
  size_t repeated_guest_bytes_ = 0;
  StreamReplies streams_;  // that it has read so far
};

}  // namespace quorate::redis
