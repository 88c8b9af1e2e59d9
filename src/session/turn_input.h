// TurnInput collects the requests that the connections of a shard read in one turn, and runs them
// together.
//
// Each read is parsed at once, and the table cells of its keys are prefetched. The requests run
// when the turn ends or the batch is full. So the cache misses of many connections with one request
// each overlap, just like those of one pipeline. The requests of one connection keep their order,
// and connections run in the order of their reads.
//
// Thread: the shard's. A session that closes must call run() first if it has read in this turn,
// because it is referenced here. See ARCHITECTURE.md.
#pragma once

#include <span>
#include <string_view>
#include <vector>

#include "quorate/engine/request_batch.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/storage/store/element_prefetch.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::redis {

class Session;

// Returns whether the key can be used on this shard now, and so is worth prefetching. In a cluster
// BatchRun prefetches the keys that are used elsewhere.
inline bool may_run_here(ShardEngine& engine, const CommandSpec& spec, const object::Key& key) {
  if (engine.shards() != 1 && !engine.store().shape().owns(key.slot)) return false;
  if (!engine.clustered()) return true;
  coordinator::ShardCluster& cluster = *engine.shard_cluster();
  return (!spec.may_write() && cluster.replica_reads().leases().usable()) ||
         cluster.view()->self_coordinates(key.slot);
}

class TurnInput {
 public:
  explicit TurnInput(const storage::ShardStore& store);

  // Returns the buffer for the next read.
  std::span<char> read_space();
  // Parses the bytes that the session has read to the start of read_space().
  void add(Session& session, size_t bytes);
  // Runs all collected requests, and returns the rest of each read to its session.
  void run();

  // Runs the collected requests and returns the empty batch, for input that a session has buffered.
  RequestBatch& batch();
  // Prefetches the entries of the batch's keys, whose cells were prefetched before, and then the
  // elements that the requests name.
  void prefetch_entries();

 private:
  struct Part {
    Session* session;
    std::string_view input;
    size_t first_item, end_item;
    size_t parsed, done;  // bytes of the input
  };

  const storage::ShardStore& store_;
  std::vector<char> space_;
  size_t used_ = 0;
  RequestBatch batch_;
  storage::ElementPrefetch elements_;
  std::vector<Part> parts_;
  bool running_ = false;
};

}  // namespace quorate::redis
