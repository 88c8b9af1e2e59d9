// ChangeFeeds: where the changes of a shard go: to the stream of this node, and to other nodes
// that replicate slots which they do not hold themselves.
//
// Another node asks for them shard by shard, each time for the next batch
// (PeerService::change_feed):
//
//   question = number fixed64, copying u8, all varint n * db varint, [slots]  slots: at first
//   answer   = lost u8, copying u8, [batch]                                   without news: no
//   batch
//
// `all`: databases of which it wants every key. A node that does not know the number, or cannot
// tell everything, says `lost`. In a question, `copying` is 2 to pause the pieces of large keys.
// The answer waits until there is news, for a moment at most. Thread: the shard's.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "quorate/cluster/node_id.h"
#include "quorate/cluster/peer_calls.h"
#include "quorate/psync/master/shard_changes.h"

namespace quorate::redis {

class ChangeSources;

// What the two ends say to each other.
struct ChangesRequest {
  uint64_t number = 0;  // of the stream that the changes are for
  bool copying = false;
  bool pieces_paused = false;  // Release 0.4.0 and older would take this for `copying`.
  std::vector<uint16_t> all = {};
  std::optional<object::SlotSet> slots = {};

  std::string encode() const;
  static std::optional<ChangesRequest> decode(std::string_view bytes, unsigned databases);
};

struct ChangesResponse {
  bool lost = false, copying = false;
  std::optional<ShardChanges::Batch> batch = {};

  std::string encode() const;
  static std::optional<ChangesResponse> decode(std::string_view bytes, unsigned databases);
};

class ChangeFeeds {
 public:
  explicit ChangeFeeds(ShardEngine& engine);
  ~ChangeFeeds();

  // Answers other nodes. REQUIRES: `calls` outlives it.
  void serve(cluster::PeerCalls& calls);

  void add(ShardChanges& changes);
  void remove(ShardChanges& changes);
  // A copy of the key lacks what RDB 9 leaves out.
  void note_details(const object::Key& key) {
    for (ShardChanges* const each : changes_) each->note_details(key);
  }

  // Those of the stream that this node sends; null while nobody replicates it.
  std::unique_ptr<ChangeSources> sources;

 private:
  using Reply = cluster::PeerCalls::Reply;
  // Another node that asks.
  struct Asker {
    uint64_t number = 0;
    std::unique_ptr<ShardChanges> changes;
    std::optional<Reply> reply;                // that it waits for
    std::optional<ShardChanges::Batch> batch;  // that it has not been sent
    bool sent = false;                         // it has had one in the last answer
    std::unique_ptr<runtime::Timer> timer;     // to answer without news, then to forget it
  };

  void asked(const object::NodeId& from, ChangesRequest question, Reply reply);
  void answer(const object::NodeId& to);

  ShardEngine& engine_;
  std::vector<ShardChanges*> changes_;
  boost::unordered_flat_map<object::NodeId, Asker, cluster::NodeIdHash> askers_;
};

}  // namespace quorate::redis
