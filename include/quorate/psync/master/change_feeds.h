// ChangeFeeds distributes the writes of one shard to its subscribers (shard_changes.h): the
// replication stream of this node, and the streams of other nodes. Another node subscribes if it
// has Redis replicas and does not store all slots itself.
//
// That node long-polls each shard for the next batch (PeerService::change_feed):
//
//   request  = number fixed64, copying u8, all varint n * db varint, [keys], [slots]
//   keys     = varint n * (db varint, name sized)
//   response = lost u8, copying u8, [batch]
//
// Only the first request has `slots`. `all` lists the databases of which every key must be sent
// again, and `keys` lists single keys. In a request, `copying` is 1 during a full
// resynchronisation, and 2 to pause the pieces of large keys; 4 is added if `keys` follows. The
// response is delayed until there are changes, and has no batch if none occur within 0.2 s. It has
// `lost` set if the node does not know the stream's number or cannot deliver every change.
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

// The messages of PeerService::change_feed.
struct ChangesRequest {
  uint64_t number = 0;  // Identifies the subscriber's replication stream.
  bool copying = false;
  bool pieces_paused = false;
  std::vector<uint16_t> all = {};
  std::vector<std::pair<uint64_t, std::string>> keys = {};  // with their locations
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

class ChangeFeeds final : private storage::StoreSubscriber {
 public:
  explicit ChangeFeeds(ShardEngine& engine);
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
  using Reply = cluster::PeerCalls::Reply;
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

  ShardEngine& engine_;
  std::vector<ShardChanges*> changes_;
  boost::unordered_flat_map<object::NodeId, Subscriber, cluster::NodeIdHash> subscribers_;
};

}  // namespace quorate::redis
