// ChangeFeeds distributes the writes of one shard to its subscribers (shard_changes.h): the
// replication stream of this node, and the streams of other nodes. Another node subscribes if it
// has Redis replicas and does not store all slots itself.
//
// That node long-polls each shard for the next batch. The response is delayed until there are
// changes, and has no batch if none occur within 0.2 s.
//
// Thread: the shard's.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/cluster/node_id.h"
#include "quorate/cluster/peer_calls.h"
#include "quorate/psync/master/shard_changes.h"
#include "quorate/storage/store/store_feed.h"

namespace quorate::redis {

class ChangeSources;

struct ChangesResponse {
  bool lost = false;  // The node does not know the stream's number, or cannot deliver every change.
  bool copying = false;
  std::optional<ShardChanges::Batch> batch = {};

  bool names_only(unsigned databases) const;
  void fields(this auto& self, auto& io) {
    bool has_moved_keys = self.batch && !self.batch->moved.empty();
    io(self.lost, wire::with_flags(self.copying, wire::Flag{has_moved_keys, 2}));
    if (!io.has_more(self.batch.has_value())) return;
    if constexpr (wire::Reads<decltype(io)>) self.batch.emplace();
    auto& batch = self.batch.value();
    io(batch.flushed);
    if (has_moved_keys) io(batch.moved);
    for (size_t i = 0; io.has_more(i < batch.parts.size()); ++i) {
      if constexpr (wire::Reads<decltype(io)>) batch.parts.emplace_back();
      auto& [db, commands] = batch.parts[i];
      io(db, commands.count, commands.text, commands.newer);
    }
  }
};

struct ChangesRequest {
  static constexpr auto kService = cluster::PeerService::change_feed;
  using Response = ChangesResponse;

  uint64_t number = 0;   // Identifies the subscriber's replication stream.
  bool copying = false;  // A full resynchronization is in progress.
  bool pieces_paused = false;
  // These databases, and these keys with their locations, must be sent again.
  std::vector<uint16_t> all = {};
  std::vector<std::pair<uint64_t, std::string>> keys = {};
  std::optional<object::SlotSet> slots = {};  // only in the first request

  bool names_only(unsigned databases) const;
  void fields(this auto& self, auto& io) {
    bool pauses = self.pieces_paused && !self.copying, has_keys = !self.keys.empty();
    io(wire::fixed(self.number),
       wire::with_flags(self.copying, wire::Flag{pauses, 2}, wire::Flag{has_keys, 4}), self.all);
    if constexpr (wire::Reads<decltype(io)>) self.pieces_paused = pauses;
    if (has_keys) io(self.keys);
    if (!io.has_more(self.slots.has_value())) return;
    if constexpr (wire::Reads<decltype(io)>) self.slots.emplace();
    io(self.slots.value());
  }
};

class ChangeFeeds final : private storage::StoreSubscriber {
 public:
  explicit ChangeFeeds(ShardEnv& env);
  ~ChangeFeeds() override;

  // Serves the requests of other nodes. REQUIRES: `calls` outlives this object.
  void serve(cluster::PeerCalls& calls);

  void add(ShardChanges& changes);
  void remove(ShardChanges& changes);
  // Records that the RDB file for a replica omits details of the key, because RDB version 9 cannot
  // express them.
  void note_details(const object::Key& key) {
    for (ShardChanges* const each : changes_) each->note_details(key);
  }
  // See SnapshotParticipant::FlushStream.
  StreamLag flush(const std::optional<object::NodeId>& node);

  // The sources of this node's replication stream. It is null while that stream is not running.
  std::unique_ptr<ChangeSources> sources;

 private:
  void will_write(storage::RecordType type, const object::Key& key,
                  std::string_view element) override;
  using Reply = cluster::Responder<ChangesResponse>;
  // Another node that polls this shard for changes.
  struct Subscriber {
    uint64_t number = 0;
    std::unique_ptr<ShardChanges> changes;
    std::optional<Reply> reply;                // Completes its pending request.
    std::optional<ShardChanges::Batch> batch;  // The batch that it has yet to be sent.
    bool sent = false;                         // The last response carried a batch.
    std::unique_ptr<runtime::Timer> timer;  // Ends the long poll, and later expires the subscriber.
  };

  void on_request(const object::NodeId& from, ChangesRequest request, Reply reply);
  void respond(const object::NodeId& to);

  ShardEnv& env_;
  std::vector<ShardChanges*> changes_;
  boost::unordered_flat_map<object::NodeId, Subscriber, cluster::NodeIdHash> subscribers_;
};

}  // namespace quorate::redis
