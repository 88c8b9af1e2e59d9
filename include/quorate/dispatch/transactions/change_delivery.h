// ChangeDelivery runs the commit phase of a loose transaction. It sends the prepared
// changes to the nodes that coordinate their slots, and retries until all changes are applied. If a
// slot gets a new coordinator meanwhile, its changes go to that node.
//
// Thread: the shard that started it.
#pragma once

#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/routing/destination.h"
#include "quorate/dispatch/transactions/commit_plan.h"
#include "quorate/runtime/async.h"

namespace quorate::redis {

class ChangeDelivery {
 public:
  // Called once: when all changes are applied, or when a step is refused after kTimeoutUs, in which
  // case the delivery continues. `uncertain` means that the changes may not be on enough nodes yet.
  using Applied = std::move_only_function<void(bool uncertain)>;
  static constexpr uint64_t kTimeoutUs = 5'000'000;

  // Sends each parcel to its destination. That is normally the participant that has prepared the
  // changes and has their keys locked.
  static void start(ShardEngine& origin, uint64_t transaction_id, std::vector<Parcel> parcels,
                    Locks locks, Applied applied);
  // Groups the changes by the shards and nodes that coordinate their slots now.
  static std::vector<Parcel> route(ShardEngine& origin, TransactionChanges changes);

  ChangeDelivery(ShardEngine& origin, uint64_t transaction_id, std::vector<Parcel> parcels,
                 Locks locks, Applied applied)
      : origin_(origin),
        transaction_id_(transaction_id),
        parcels_(std::move(parcels)),
        locks_(locks),
        applied_(std::move(applied)),
        deadline_us_(origin.loop().clock().monotonic_us() + kTimeoutUs) {}
  runtime::Async<bool> run();

 private:
  runtime::Async<runtime::Status> deliver_all(std::vector<Parcel> parcels);
  runtime::Async<runtime::Status> deliver(Parcel parcel);
  void report(bool uncertain);

  ShardEngine& origin_;
  const uint64_t transaction_id_;
  std::vector<Parcel> parcels_;
  const Locks locks_;
  Applied applied_;  // null once it has been called
  const uint64_t deadline_us_;
  unsigned retries_ = 0;
  bool uncertain_ = false;
};

}  // namespace quorate::redis
