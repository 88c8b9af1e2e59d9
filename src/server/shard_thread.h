// ShardThread owns everything that belongs to one shard (its loop, store, scheduler and
// ShardAssembly) and the thread on which it runs.
//
// Thread: it is built and recovered on the control thread. After run() only its own thread touches
// its parts, and other threads post to loop().
#pragma once

#include <memory>
#include <optional>
#include <thread>
#include <utility>
#include <vector>

#include "quorate/config/config.h"
#include "quorate/coordinator/locks/shard_scheduler.h"
#include "quorate/coordinator/shard_cluster.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/http/http_site.h"
#include "quorate/membership/actor_registry.h"
#include "quorate/membership/cluster_control.h"
#include "quorate/membership/node_tls.h"
#include "quorate/psync/replica/master_link.h"
#include "quorate/runtime/random.h"
#include "quorate/runtime/stream_relay.h"
#include "quorate/runtime/uv_loop.h"
#include "quorate/server/shard_assembly.h"
#include "quorate/storage/compression/compressor.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::server {

class ShardThread {
 public:
  struct Shared {  // what all shards share
    runtime::FileSystem& files;
    runtime::FileSystem& journal_files;
    storage::RowStore& rows;
    storage::ColdReader& cold_reader;
    runtime::Executor& sync_thread;
    runtime::Executor& checkpoint_thread;
    storage::Compressor& compressor;
    ActorRegistry& actors;
    const redis::CommandTable& commands;
    redis::ServerControl& control;
    const std::unique_ptr<ClusterControl>& cluster;  // It is set before the shards run.
    std::shared_ptr<storage::MemoryShares> memory_shares = nullptr;
    std::shared_ptr<std::atomic<unsigned>> joining_shards =
        std::make_shared<std::atomic<unsigned>>();
    cluster::PeerLinksSettings peers = {};
    std::shared_ptr<NodeTls> node_tls = {};         // null: peers use plain text
    const runtime::Heartbeat* heartbeat = nullptr;  // the control thread's heartbeat
    // Reports whether the link to the master is up. Only shard 0 calls it, on its own thread.
    std::function<void(bool linked)> publish_master_link = {};
  };

  static runtime::Result<std::unique_ptr<ShardThread>> make(
      const Shared& shared, const storage::Journal::Options& journal,
      const storage::ShardStore::Shape& shape, const Config& config);
  ~ShardThread();

  runtime::UvLoop& loop() { return *loop_; }
  storage::ShardStore& store() { return *store_; }
  coordinator::ShardScheduler& scheduler() { return *scheduler_; }
  redis::ShardEngine& engine() { return assembly_->engine(); }
  ShardAssembly& assembly() { return *assembly_; }

  void run();
  // The following functions are called from another thread, and post to the shard. This one takes
  // over a client's connection.
  void open_session(runtime::AcceptedSocket socket, unsigned keepalive_s, uint64_t client_id);
  // Takes over a connection that another node has made to this shard.
  void accept_peer(cluster::PeerLane lane, runtime::AcceptedSocket socket, unsigned keepalive_s);
  // REQUIRES: this is shard 0, and there is an http-port.
  void accept_http(runtime::AcceptedSocket socket, redis::HttpSite::Guards guards);
  void set_view(const std::shared_ptr<const redis::ClusterReplies>& view);
  void set_proof(const cluster::PeerProof& proof);
  void apply(const Config& config, runtime::RelaySettings relay);
  // Makes the journal durable and then ends the thread. `ended(clean)` is the last thing that runs
  // on the shard's thread. REQUIRES: the clients have left (Drain).
  void stop(std::function<void(bool clean)> ended);
  void join();

 private:
  enum class Ending : uint8_t { not_requested, clean, failed };

  explicit ShardThread(unsigned shard) : shard_(shard) {}

  void join_peers(const Shared& shared, const storage::ShardStore::Shape& shape);
  void set_view_of_cluster(const std::shared_ptr<const cluster::ClusterView>& view);
  void apply_store_settings();
  void end_when_durable();
  bool durable() const;
  void make_master_link(const Shared& shared, const std::string& directory);
  runtime::Result<runtime::Connector*> connector_to_master(bool tls);
  runtime::Result<std::shared_ptr<runtime::Connector>> connector_to_region(
      const redis::ServerUrl& url);

  unsigned shard_;
  // Sockets and timers close through the loop, so it is destroyed after them.
  std::unique_ptr<runtime::UvLoop> loop_;
  std::unique_ptr<runtime::Connector> tls_connector_;  // to peers; null without TLS
  std::unique_ptr<runtime::Random> random_;
  std::unique_ptr<ShardActors> actors_;
  std::unique_ptr<storage::ShardStore> store_;
  std::unique_ptr<coordinator::ShardScheduler> scheduler_;
  std::unique_ptr<coordinator::ShardCluster> cluster_;
  std::unique_ptr<ShardAssembly> assembly_;
  storage::StoreSettings configured_;  // as this node's own configuration has them
  runtime::TlsSettings tls_;
  std::shared_ptr<NodeTls> region_tls_;                   // null until TLS is needed
  std::unique_ptr<runtime::Connector> master_connector_;  // null until TLS is needed
  std::unique_ptr<redis::MasterLink> master_link_;        // only on shard 0
  std::unique_ptr<redis::HttpSite> site_;                 // only on shard 0, with an http-port
  std::unique_ptr<runtime::Timer> stop_deadline_;
  Ending ending_ = Ending::not_requested;
  std::function<void(bool clean)> on_ended_;
  std::thread thread_;
};

using ShardThreads = std::vector<std::unique_ptr<ShardThread>>;

// Lets the shards of a node reach each other. REQUIRES: none of them has started.
void connect_shards(const ShardThreads& shards, uint64_t cluster_key);

}  // namespace quorate::server
