// SimNode: one whole node on virtual time, with a disk that can fail and a power plug.
//
// The same parts that server::Node joins: identity, journals on a simulated disk, rows in a real
// LMDB environment in memory, cold reader, and per shard store, scheduler and engine; journal-sync,
// checkpoint and cold reads run on simulated workers. It lives several lives: start() recovers what
// the last one left; a crash ends it at once, stop_cleanly() in order. A power loss takes what the
// disk had not synced; a committed transaction of the rows stays. Thread: the simulator's one. The
// world outlives it.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "quorate/cluster/node_identity.h"
#include "quorate/coordinator/locks/shard_scheduler.h"
#include "quorate/coordinator/shard_cluster.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/runtime/relay_worker.h"
#include "quorate/server/shard_assembly.h"
#include "quorate/storage/compression/compressor.h"
#include "quorate/storage/store/recovery/recovery.h"

#include "redis/fake_server_control.h"
#include "redis/memory_stream.h"
#include "simulator/faulty_row_store.h"
#include "simulator/journal_observer.h"
#include "simulator/sim_file_system.h"
#include "simulator/sim_loop.h"
#include "simulator/sim_network.h"
#include "simulator/tls_acceptor.h"

namespace quorate::sim {

class SimNode : private coordinator::ActorDirectory {
 public:
  static constexpr unsigned kDatabases = 2;
  static constexpr uint16_t kPeerPort = 16379;
  static constexpr const char* kClusterName = "simulated";

  struct Options {
    unsigned shards = 1;
    storage::SyncPolicy policy = storage::SyncPolicy::everysec;
    uint64_t segment_bytes = 64 << 10;
    storage::StoreSettings store;
    bool repair = false;
    // In a network.
    coordinator::ReplicatorSettings replicator;
    coordinator::QuorumReadSettings reads;
    bool settles = true;  // slots that the node leads
    bool read_leases = true;
    // TLS between nodes. It needs one shard and no gossip, because a simulated TLS connection
    // cannot move to another loop.
    bool tls = false;
    // With I/O threads, the connections of clients move every few milliseconds.
    unsigned io_threads = 0;
    std::string key_event_classes = {};
    repair::SlotSource::Settings source;
    repair::RangeSource::Settings ranges;
    cluster::RegionSettings region;

    // In every fifth history: each value, after a millisecond or a few.
    void compress_in_some(uint64_t seed) {
      if (seed % 5 == 2) store.compression = {.on = true, .delay_ms = seed % 7, .everything = true};
    }
  };
  struct Shard {
    std::unique_ptr<SimLoop> loop;
    std::unique_ptr<runtime::Random> random;
    std::unique_ptr<storage::ShardStore> store;
    std::unique_ptr<coordinator::ShardScheduler> scheduler;
    std::unique_ptr<runtime::Connector> connector;       // in a network …
    std::unique_ptr<runtime::Connector> tls_connector;   // … with TLS
    std::unique_ptr<coordinator::ShardCluster> cluster;  // … only
    std::unique_ptr<server::ShardAssembly> assembly;
    redis::ShardEngine* engine = nullptr;  // the assembly's
  };

  // The part of a cluster node that tracks the members and gives views to the shards. It receives
  // what the shards report to the server's control thread, in a turn of the reporting shard.
  class ControlPlane {
   public:
    virtual ~ControlPlane() = default;
    virtual void on_liveness(unsigned shard, cluster::Liveness own) = 0;
    virtual void on_elected(uint64_t /*round*/) {}
    virtual void on_transferred(unsigned shard, uint64_t ring_digest) = 0;
    virtual void on_silent(const object::NodeId& node) = 0;
    // This alone is called in a turn of the control loop.
    virtual void accept_gossip(std::unique_ptr<runtime::Stream> stream) = 0;
  };

  SimNode(SimWorld& world, uint64_t seed, NodeId number = 1);
  ~SimNode() override;
  SimNode(const SimNode&) = delete;
  SimNode& operator=(const SimNode&) = delete;

  // From the next life on it can be part of a cluster. The network must outlive the node.
  void plug_into(SimNetwork& network) { network_ = &network; }
  // The node owns the control plane until it stops. REQUIRES: no time has passed since start().
  void set_control_plane(std::unique_ptr<ControlPlane> plane) { control_plane_ = std::move(plane); }
  // The node changes cluster settings in its copy of the member list, and then calls `changed`.
  void set_members(const cluster::MemberList& members,
                   std::function<void(const cluster::MemberList&)> changed);
  void set_view(const std::shared_ptr<const cluster::ClusterView>& view);
  // Returns the last view that was set, even if the node is down, or null if there was none.
  const std::shared_ptr<const cluster::ClusterView>& view() const { return view_; }
  // Saves the key in the node's identity, and gives it to the shards.
  runtime::Status set_cluster_key(uint64_t key);

  // Begins a life. A failure leaves it down. No virtual time passes.
  runtime::Status start(const Options& options, JournalObserver::OnChange on_change);
  bool running() const { return !shards_.empty(); }

  // Stops all event loops for so long, as SIGSTOP does. Disk jobs that were posted still complete.
  void pause(uint64_t us);
  // For so long, every sync hangs, or the next write to the journal of each shard.
  void hang_syncs(uint64_t us) { sync_worker_->stand_still_until(world_.now_us() + us); }
  void hang_writes(uint64_t us);
  void crash_process();
  void lose_power();
  // REQUIRES: the node is down, and the file of its rows is that long.
  void flip_row_bit(uint64_t offset, unsigned bit);
  bool can_open_rows() const { return open_rows().has_value(); }
  // Whether it runs, and lacks nothing that a power loss or damage has taken from it.
  bool has_recovered();
  bool has_synced_everything() const;
  // As SIGTERM does. False if the journal could not be made durable: then it was no clean stop.
  bool stop_cleanly();

  // A copy of the data directory at one moment, as a snapshot of the volume is.
  struct Snapshot {
    std::map<std::string, std::string> files;  // by path
    std::string rows;
  };
  Snapshot snapshot();
  // REQUIRES: the node is down.
  void restore(const Snapshot& copy);

  // A new connection to a shard, with the bytes its client sends from the beginning.
  std::shared_ptr<redis::Wire> connect(unsigned shard);
  static void send(redis::Wire& wire, std::string_view bytes);
  // Changes every shard's settings while it runs.
  void apply(const storage::StoreSettings& settings);
  void apply(const cluster::RegionSettings& region);

  NodeId number() const { return number_; }
  SimFileSystem& disk() { return disk_; }
  FaultyRowStore& rows() { return *rows_; }
  JournalObserver& observer() { return observer_; }
  std::vector<Shard>& shards() { return shards_; }
  storage::ShardStore& store_of(uint16_t slot) { return *shards_[slot % shards_.size()].store; }
  // As this node's tables know it; of database 0.
  object::Key key(std::string_view name) const {
    return object::Key::of(name, 0, identity_.hash_seed);
  }
  const storage::Entry* find(std::string_view name) {
    const object::Key of = key(name);
    return store_of(of.slot).find(of);
  }
  const cluster::NodeIdentity& identity() const { return identity_; }
  const storage::RecoveryReport& recovery() const { return recovery_; }
  const std::string& directory() const { return directory_; }
  const std::string& rows_directory() const { return rows_directory_; }  // of the real disk
  SimLoop& control_loop() { return *control_loop_; }
  redis::FakeServerControl& server_control() { return *control_; }
  SimWorker& sync_worker() { return *sync_worker_; }
  SimWorker& checkpoint_worker() { return *checkpoint_worker_; }
  SimWorker& cold_worker() { return *cold_worker_; }

 private:
  // coordinator::ActorDirectory
  void intern(std::vector<object::Actor> actors, Done done) override;
  void join_network(Shard& shard, unsigned index, const Options& options);
  runtime::Status listen(const Options& options);
  SimNetwork::PeerHandler handler_of(const cluster::LaneRequest& request);

  runtime::Status open(const Options& options);
  runtime::Result<std::unique_ptr<storage::RowStore>> open_rows() const;
  runtime::Status open_identity(const Options& options);
  runtime::Status open_shards(const Options& options);
  runtime::Status recover(const Options& options);
  void start_io_threads(unsigned count);
  void watch_first_checkpoints();
  void tear_down();

  SimWorld& world_;
  const uint64_t seed_;
  const NodeId number_;
  SimNetwork* network_ = nullptr;
  std::shared_ptr<const cluster::ClusterView> view_;
  uint64_t lives_ = 0, boots_ = 0;
  bool compresses_ = false;                         // in some life so far
  uint64_t clients_ = uint64_t{number_ - 1} << 32;  // Client IDs are unique in a cluster.
  SimFileSystem disk_;
  JournalObserver observer_;
  const std::string directory_ = "/data";
  std::string rows_directory_;
  std::unique_ptr<runtime::Random> random_;
  redis::CommandTable commands_;

  // Of the life under way.
  cluster::NodeIdentity identity_;
  bool has_stopped_cleanly_ = false;
  uint64_t scrubbed_us_ = 0;  // The few rows of a test have been read by then.
  storage::RecoveryReport recovery_;
  std::unique_ptr<SimLoop> control_loop_;
  std::unique_ptr<SimWorker> sync_worker_, checkpoint_worker_, cold_worker_;
  std::unique_ptr<redis::FakeServerControl> control_;
  std::unique_ptr<FaultyRowStore> rows_;
  std::unique_ptr<storage::ColdReader> cold_reader_;
  std::unique_ptr<SimWorker> compress_worker_;
  std::unique_ptr<storage::Compressor> compressor_;
  std::vector<std::unique_ptr<SimLoop>> io_loops_;
  std::vector<std::unique_ptr<runtime::RelayWorker>> io_workers_;
  std::unique_ptr<runtime::Timer> io_changes_;
  std::vector<Shard> shards_;
  std::unique_ptr<TlsAcceptor> tls_acceptor_;
  std::unique_ptr<ControlPlane> control_plane_;  // null outside a SimCluster
  size_t first_checkpoints_missing_ = 0;
};

}  // namespace quorate::sim
