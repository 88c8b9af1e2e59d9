// RangePuller: brings single keys of this shard up to another replica's, in ranges
// (docs/internals/merging.md, "Ranges"). It is used for the keys that ShardStore::state_of() only
// announces.
//
// A pull that succeeded has the effect of merging the state that the source had of the key at some
// time after pull() was called, and the journal has it. What a pull that failed has merged stays.
// Each key is pulled from one replica at a time, and the keys take turns, so that few pages are in
// flight. Thread: the shard's. Errors: the reason, in words.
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

class RangePuller final : private storage::MergeListener {
 public:
  // Receives what the source had seen of the key.
  using Done = std::move_only_function<void(runtime::Result<object::CausalContext>)>;

  // If `enabled`, it serves PeerService::ranges on the data lane. REQUIRES: the parts outlive it.
  RangePuller(const RepairParts& parts, bool enabled);
  ~RangePuller() override;
  RangePuller(const RangePuller&) = delete;
  RangePuller& operator=(const RangePuller&) = delete;

  // `done` is not called before this returns. REQUIRES: the key is of this shard.
  void pull(const KeyName& key, const object::NodeId& from, Done done);
  // Has the other replica pull the key from this one.
  void push(const KeyName& key, const object::NodeId& to,
            std::move_only_function<void(bool pulled)> done);

 private:
  using KeyId = std::pair<uint16_t, std::string>;
  struct Waiter {
    object::NodeId from;
    Done done;
  };
  struct Pulls {
    std::shared_ptr<RangeTransfer> transfer;
    std::vector<Waiter> served, queued;  // by that transfer, and by later ones
  };

  void will_apply(const object::Change& change) override;
  void will_drop(const object::Key& key) override;

  void serve(const object::NodeId& from, std::string_view body, cluster::PeerCalls::Reply reply);
  void begin_transfer(const KeyId& id);
  void take_steps();
  void end_transfer(const KeyId& id, const runtime::Status& status);

  const RepairParts parts_;
  std::map<KeyId, Pulls> pulls_;
  std::deque<KeyId> ready_;  // for their next step
  unsigned steps_ = 0;       // under way
};

}  // namespace quorate::repair
