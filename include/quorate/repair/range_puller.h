// RangePuller runs anti-entropy for single large keys of this shard: it pulls the ranges that
// differ from another replica (docs/internals/merging.md, "Ranges"). It is used for the keys that
// Merger::state_of() only announces.
//
// A successful pull has the effect of merging the source's state of the key from some time after
// pull() was called, and the result is in the journal. A failed pull keeps what it has merged. Each
// key is pulled from one replica at a time, and the keys advance round-robin, so that few pages are
// in flight. Errors are descriptive texts. Thread: the shard's.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/repair/range_messages.h"
#include "quorate/repair/replica_access.h"

namespace quorate::repair {

class RangeTransfer;

class RangePuller final : private storage::StoreSubscriber {
 public:
  // Receives the source's causal context of the key.
  using Done = std::move_only_function<void(runtime::Result<object::CausalContext>)>;

  // If `enabled`, this registers PeerService::ranges on the data lane.
  // REQUIRES: everything that `parts` refers to outlives this object.
  RangePuller(const RepairParts& parts, bool enabled);
  ~RangePuller() override;
  RangePuller(const RangePuller&) = delete;
  RangePuller& operator=(const RangePuller&) = delete;

  // `done` is not called before this returns. REQUIRES: the key belongs to this shard.
  void pull(const KeyName& key, const object::NodeId& from, Done done);
  // Requests that the replica `to` pulls the key from this node.
  void push(const KeyName& key, const object::NodeId& to,
            std::move_only_function<void(bool pulled)> done);

 private:
  struct Waiter {
    object::NodeId from;
    Done done;
  };
  struct Pulls {
    std::shared_ptr<RangeTransfer> transfer;
    // `served` wait for the current transfer, and `queued` for later ones.
    std::vector<Waiter> served, queued;
  };

  void will_apply(const object::Change& change) override;
  void will_drop(const object::Key& key) override;

  void serve(const object::NodeId& from, std::string_view body, cluster::PeerCalls::Reply reply);
  void begin_transfer(const KeyName& id);
  void take_steps();
  void end_transfer(const KeyName& id, const runtime::Status& status);

  const RepairParts parts_;
  std::map<KeyName, Pulls> pulls_;
  std::deque<KeyName> ready_;  // keys that are ready for their next step
  unsigned steps_ = 0;         // steps in flight
};

}  // namespace quorate::repair
