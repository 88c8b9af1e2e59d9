// ShardThread: everything one shard owns, and the thread it runs on.
//
// Built and recovered on the control thread; from run() on, only its own thread touches it, others
// post to loop(). Thread: as said.
#pragma once

#include <memory>
#include <optional>
#include <thread>
#include <utility>
#include <vector>

#include "quorate/coordinator/locks/shard_coordinator.h"
#include "quorate/coordinator/shard_cluster.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/http/http_site.h"
#include "quorate/psync/replica/follower.h"
#include "quorate/runtime/random.h"
#include "quorate/runtime/uv_loop.h"
#include "quorate/server/config/config.h"
#include "quorate/server/node/shard_assembly.h"
#include "quorate/storage/compression/compressor.h"
#include "quorate/storage/store/shard_store.h"

#include "server/membership/actor_registry.h"
#include "server/membership/node_tls.h"

namespace quorate::server {

class ShardThread {
 public:
  struct Shared {  // by all shards
    runtime::FileSystem& files;
    storage::RowStore& rows;
    storage::ColdReader& cold_reader;
    runtime::Executor& sync_thread;
    runtime::Executor& checkpoint_thread;
    storage::Compressor& compressor;
    ActorRegistry& actors;
    const redis::CommandTable& commands;
    redis::ServerControl& control;
    std::shared_ptr<std::atomic<uint64_t>> node_bytes = std::make_shared<std::atomic<uint64_t>>();
    std::optional<cluster::PeerLinksSettings> peers = {};  // nothing: this node is always alone
    std::shared_ptr<NodeTls> node_tls = {};                // null: nodes talk in plain text
    // On the shard's thread: it is done with the stage of joining under that ring.
    std::function<void(unsigned shard, uint64_t ring_digest)> transferred = {};
    // On the shard's thread: that node does not answer it.
    std::function<void(const object::NodeId& node)> doubted = {};
    // On the first shard's thread: whether the stream of a master comes.
    std::function<void(bool linked)> tell_link = {};
    // On the shard's thread: it has caught up, can store nothing, or can again.
    std::function<void(unsigned shard, cluster::Liveness own)> liveness = {};
  };

  static runtime::Result<std::unique_ptr<ShardThread>> make(
      const Shared& shared, const storage::Journal::Options& journal,
      const storage::ShardStore::Shape& shape, const Config& config);
  ~ShardThread();

  runtime::UvLoop& loop() { return *loop_; }
  storage::ShardStore& store() { return *store_; }
  coordinator::ShardCoordinator& coordinator() { return *coordinator_; }
  redis::ShardEngine& engine() { return assembly_->engine(); }
  ShardAssembly& assembly() { return *assembly_; }
  // Also what was removed again was written: replicas may have heard of it.
  bool was_written() const;

  void run();
  // From another thread: takes over a connection.
  void open_session(runtime::AcceptedSocket socket, unsigned keepalive_s, uint64_t client_id);
  // From another thread: takes over a connection that another node made for this shard.
  void accept_peer(cluster::PeerLane lane, runtime::AcceptedSocket socket, unsigned keepalive_s);
  // From another thread, of the first shard. REQUIRES: there is an http-port.
  void accept_http(runtime::AcceptedSocket socket, redis::HttpSite::Guards guards);
  void set_view(const std::shared_ptr<const redis::ClusterReplies>& view);
  void set_proof(const cluster::PeerProof& proof);
  void apply(const Config& config, unsigned shards);
  // Makes the journal durable, then ends the thread. Clients have left (Farewell). `ended(clean)`
  // is called on the shard's thread as the last thing.
  void stop(std::function<void(bool clean)> ended);
  void join();
  // After join(): whether the disk has everything, what came after stop() included.
  bool durable() const;

 private:
  explicit ShardThread(unsigned shard) : shard_(shard) {}

  void join_peers(const Shared& shared, const storage::ShardStore::Shape& shape);
  void set_view_of_cluster(const std::shared_ptr<const cluster::ClusterView>& view);
  void end_when_durable(std::function<void(bool clean)> end);
  void make_follower(const Shared& shared, const std::string& directory);
  runtime::Result<runtime::Connector*> connector_to_master(bool tls);

  unsigned shard_;
  std::unique_ptr<runtime::UvLoop> loop_;
  std::unique_ptr<runtime::Connector> tls_connector_;  // to other nodes; null: the loop's own
  std::unique_ptr<runtime::Random> random_;
  std::unique_ptr<ShardActors> actors_;
  std::unique_ptr<storage::ShardStore> store_;
  std::unique_ptr<coordinator::ShardCoordinator> coordinator_;
  std::unique_ptr<coordinator::ShardCluster> cluster_;
  std::unique_ptr<ShardAssembly> assembly_;
  runtime::TlsSettings tls_;
  std::unique_ptr<runtime::Connector> master_connector_;  // over TLS; null: none was needed
  std::unique_ptr<redis::Follower> follower_;             // of the first shard
  std::unique_ptr<redis::HttpSite> site_;                 // likewise, if there is an http-port
  std::unique_ptr<runtime::Timer> stop_deadline_;
  bool stopping_ = false;
  std::thread thread_;
};

}  // namespace quorate::server
