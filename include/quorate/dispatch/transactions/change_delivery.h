// ChangeDelivery: has the changes of an operation made by the nodes that coordinate their slots,
// whichever these are by then, again and again until all are made.
//
// It owns itself. Thread: the shard where it began.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/routing/destination.h"
#include "quorate/dispatch/transactions/transaction_records.h"

namespace quorate::redis {

class ChangeDelivery : public std::enable_shared_from_this<ChangeDelivery> {
 public:
  // `uncertain`: perhaps not on enough nodes yet. Said once, also when kPatienceUs have
  // passed and it is still tried.
  using Made = std::move_only_function<void(bool uncertain)>;
  static constexpr uint64_t kPatienceUs = 5'000'000;

  enum class Then : uint8_t { ends, goes_on };

  // Changes that go to one place.
  struct Load {
    Destination to;
    TransactionChanges changes;
  };

  // Sends each load to the place that has tried it, and holds its keys. `then`: whether the
  // operation keeps them.
  static void start(ShardEngine& home, uint64_t operation, std::vector<Load> loads, Then then,
                    Made made);
  // For the places that coordinate the slots now.
  static std::vector<Load> loads_of(ShardEngine& home, TransactionChanges changes);

  ChangeDelivery(ShardEngine& home, uint64_t operation, Then then, Made made)
      : home_(home),
        operation_(operation),
        then_(then),
        made_(std::move(made)),
        deadline_us_(home.loop().clock().monotonic_us() + kPatienceUs) {}

 private:
  void send(std::vector<Load> loads);
  void refused(Load load, bool unanswered);
  void tell(bool uncertain);

  ShardEngine& home_;
  const uint64_t operation_;
  const Then then_;
  Made made_;  // null: it was told
  const uint64_t deadline_us_;
  size_t missing_ = 0;
  unsigned tries_ = 0;
  bool uncertain_ = false;
};

}  // namespace quorate::redis
