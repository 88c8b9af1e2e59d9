// ReplicaAccess is the interface through which the repair module uses the module `coordinator`
// above it, which applies changes from other nodes.
//
// Thread: the shard's.
#pragma once

#include <cstdint>
#include <functional>
#include <string_view>
#include <vector>

#include "quorate/cluster/peer_calls.h"
#include "quorate/object/dot.h"
#include "quorate/runtime/loop.h"
#include "quorate/runtime/random.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::repair {

class ReplicaAccess {
 public:
  virtual ~ReplicaAccess() = default;

  enum class Applied : uint8_t {
    yes,        // The whole batch is applied and in the journal.
    malformed,  // The batch can never be applied.
    later,      // Something could not be read or saved; a retry may succeed.
  };
  // Applies a batch of another node's changes (object/change.h), merging each one separately.
  virtual void apply(const object::NodeId& from, std::string_view batch,
                     std::move_only_function<void(Applied)> done) = 0;
  // intern() returns local handles for actors that another node has named, and persists new ones.
  using Interned = std::move_only_function<void(runtime::Result<std::vector<object::ActorId>>)>;
  virtual void intern(std::vector<object::Actor> actors, Interned done) = 0;
  // when_ready() calls `run` in a turn in which the key is in memory or absent, and not locked. It
  // does so immediately if that is already true. REQUIRES: `key.name` stays valid until then.
  using Ready = std::move_only_function<void(runtime::Status)>;
  virtual void when_ready(const object::Key& key, Ready run) = 0;
  // Calls `task` once all of the shard's changes so far are in the journal.
  virtual void after_journal(runtime::Task task) = 0;
  // Calls `done`, perhaps at once, with whether the present state of the key may be sent to the
  // node. It may not if it has a change that does not commit. A key without a name stands for all
  // keys of its slot.
  using Shareable = std::move_only_function<void(bool)>;
  virtual void when_shareable(const object::NodeId& to, const object::Key& key, Shareable done) = 0;
  // Whether the node's state of the slot may be merged now. It may not if one of the two replicas
  // has yet to learn which turns a power loss has undone.
  virtual bool admits(const object::NodeId& from, uint16_t slot) const = 0;
  // Returns a number that changes when uncommitted changes have been discarded. States that were
  // read before that must not be sent.
  virtual uint64_t discards() const = 0;
};

// The dependencies that all classes of this module share. Comparisons use the data lane (`calls`),
// and fetches use the bulk lane (`bulk`).
struct RepairParts {
  runtime::Loop& loop;
  runtime::Random& random;
  cluster::PeerCalls& calls;
  cluster::PeerCalls& bulk;
  storage::ShardStore& store;
  const object::ActorTable& actors;
  ReplicaAccess& access;
  // If this is set, pages and ranges are fetched through it from the nodes of other regions.
  cluster::PeerCaller* regions = nullptr;

  cluster::PeerCaller& sources() const { return regions != nullptr ? *regions : bulk; }
  // A link to another region has long round trips, so this many times more requests are in flight.
  unsigned window_factor() const { return regions != nullptr ? 8 : 1; }
};

}  // namespace quorate::repair
