#include "server/shard_thread.h"

#include <functional>
#include <utility>

#include "quorate/regions/shard_regions.h"
#include "quorate/runtime/log.h"
#include "quorate/runtime/process.h"
#include "quorate/session/session_table.h"
#include "quorate/storage/store/memory/defragmenter.h"

#include "server/settings_of.h"
#include "server/tls_changes.h"

namespace quorate::server {
namespace {

// A disk that never completes the last sync must not keep the process from ending.
constexpr uint64_t kStopDeadlineUs = 10'000'000;

}  // namespace

runtime::Result<std::unique_ptr<ShardThread>> ShardThread::make(
    const Shared& shared, const storage::Journal::Options& journal_options,
    const storage::ShardStore::Shape& shape, const Config& config) {
  std::unique_ptr<ShardThread> shard(new ShardThread(shape.shard));
  shard->configured_ = store_settings(config, shape.shards);
  shard->loop_ = runtime::UvLoop::make();
  shard->random_ = runtime::make_system_random();
  shard->actors_ = std::make_unique<ShardActors>(shared.actors, *shard->loop_);
  const object::ActorTable& actors = shard->actors_->table();
  auto journal = storage::Journal::open(shared.journal_files, *shard->loop_, shared.sync_thread,
                                        journal_options);
  if (!journal) return std::unexpected(journal.error());
  shard->store_ = std::make_unique<storage::ShardStore>(
      storage::ShardStore::Parts{*shard->loop_, *shard->random_, std::move(*journal), shared.rows,
                                 shared.cold_reader, shared.checkpoint_thread, actors,
                                 shared.memory_shares, &shared.compressor},
      shape, shard->configured_);
  shard->scheduler_ =
      std::make_unique<coordinator::ShardScheduler>(*shard->loop_, *shard->store_, actors);
  shard->scheduler_->set_syncs_always(journal_options.policy == storage::SyncPolicy::always);
  shard->assembly_ = std::make_unique<ShardAssembly>(
      redis::ShardEngine::Parts{*shard->loop_, *shard->random_, *shard->scheduler_, shared.commands,
                                shared.control},
      shape.shard, engine_settings(config));
  shard->join_peers(shared, shape);
  shard->cluster_->replica_reads().set_enabled(config.read_leases);
  // As in Redis, MIGRATE uses TLS if the links between nodes do.
  runtime::Connector* const over_tls = shard->tls_connector_.get();
  shard->engine().services().connector = over_tls != nullptr ? over_tls : shard->loop_.get();
  if (shape.shard == 0) shard->make_master_link(shared, journal_options.directory);
  if (shape.shard == 0 && config.http_port != 0)
    shard->site_ = redis::HttpSite::make(shard->engine());
  return shard;
}

void ShardThread::make_master_link(const Shared& shared, const std::string& directory) {
  master_link_ = redis::MasterLink::make(
      {engine(), engine().sessions(), shared.files, directory,
       [] { return runtime::make_worker_thread("master-keys", runtime::Priority::background); },
       [this](bool tls) { return connector_to_master(tls); }, shared.publish_master_link});
}

// Reads the certificates anew for each TLS connection.
runtime::Result<runtime::Connector*> ShardThread::connector_to_master(bool tls) {
  if (!tls) return loop_.get();
  auto files = open_files_for_nodes(tls_);
  if (!files) return std::unexpected(files.error());
  master_connector_ = connector_over(std::make_shared<NodeTls>(std::move(*files), false), *loop_);
  return master_connector_.get();
}

// The certificate of the other region must be valid for the URL's host.
runtime::Result<std::shared_ptr<runtime::Connector>> ShardThread::connector_to_region(
    const redis::ServerUrl& url) {
  if (!url.tls) return redis::borrowed_connector(*loop_);
  if (region_tls_ == nullptr) {
    runtime::TlsSettings settings = tls_;
    settings.is_client = true;
    auto files = open_files_for_nodes(std::move(settings));
    if (!files) return std::unexpected(files.error());
    region_tls_ = std::make_shared<NodeTls>(std::move(*files), false);
  }
  return std::make_shared<runtime::TlsConnector>(
      *loop_, *loop_, [tls = region_tls_] { return tls->context(); }, false, url.host);
}

void ShardThread::join_peers(const Shared& shared, const storage::ShardStore::Shape& shape) {
  // Until the first view says that the node is alone, tombstones may matter to others.
  store_->set_keeps_tombstones(true);
  coordinator::ShardCluster::Settings settings;
  settings.links = shared.peers;
  settings.shard = shape.shard;
  settings.shards = shape.shards;
  settings.joining_shards = shared.joining_shards;
  settings.heartbeat = shared.heartbeat;
  // Calls a function of the ClusterControl on the control thread.
  const auto report = [&control = shared.control.executor(), &target = shared.cluster](
                          auto function, auto... arguments) {
    control.post(
        [&target, function, arguments...] { std::invoke(function, target, arguments...); });
  };
  settings.on_transferred = std::bind_front(report, &ClusterControl::transferred, shape.shard);
  settings.on_silent = std::bind_front(report, &ClusterControl::doubt);
  settings.on_liveness = std::bind_front(report, &ClusterControl::set_liveness, shape.shard);
  if (shape.shard == 0) settings.on_elected = std::bind_front(report, &ClusterControl::elected);
  if (shared.node_tls != nullptr) tls_connector_ = connector_over(shared.node_tls, *loop_);
  runtime::Connector& connector = tls_connector_ != nullptr ? *tls_connector_ : *loop_;
  cluster_ = std::make_unique<coordinator::ShardCluster>(
      coordinator::ShardCluster::Parts{*loop_, connector, *random_, *scheduler_, actors_->table(),
                                       *actors_},
      std::move(settings));
  assembly_->serve_peers(*cluster_, [this](const auto& url) { return connector_to_region(url); });
}

ShardThread::~ShardThread() { join(); }

void ShardThread::run() {
  thread_ = std::thread([this] {
    runtime::name_this_thread("shard-" + std::to_string(shard_));
    runtime::block_termination_signals();
    runtime::schedule_this_thread(runtime::WakesUp::soon);
    store_->start_background();
    const storage::Defragmenter defragmenter(*store_);
    loop_->run();
    // The last turns of the loop may have written to the journal after its sync.
    while (ending_ == Ending::clean && !durable()) {
      loop_->post([this] { end_when_durable(); });
      loop_->run();
    }
    on_ended_(ending_ == Ending::clean);
  });
}

void ShardThread::open_session(runtime::AcceptedSocket socket, unsigned keepalive_s,
                               uint64_t client_id) {
  loop_->post([this, socket = std::move(socket), keepalive_s, client_id]() mutable {
    auto stream = runtime::adopt(*loop_, std::move(socket), keepalive_s);
    if (!stream) {
      spdlog::debug("{}", stream.error().message);
      engine().control().connection_closed();
      return;
    }
    engine().sessions().open(engine().relay().wrap(std::move(*stream)), client_id);
  });
}

void ShardThread::accept_peer(cluster::PeerLane lane, runtime::AcceptedSocket socket,
                              unsigned keepalive_s) {
  loop_->post([this, lane, socket = std::move(socket), keepalive_s]() mutable {
    auto stream = runtime::adopt(*loop_, std::move(socket), keepalive_s);
    if (stream) cluster_->accept(lane, std::move(*stream));
  });
}

void ShardThread::accept_http(runtime::AcceptedSocket socket, redis::HttpSite::Guards guards) {
  loop_->post([this, socket = std::move(socket), guards]() mutable {
    auto stream = runtime::adopt(*loop_, std::move(socket), 0);
    if (stream) site_->accept(std::move(*stream), guards);
  });
}

void ShardThread::set_view(const std::shared_ptr<const redis::ClusterReplies>& view) {
  loop_->post([this, view] {
    assembly_->set_cluster(view);
    set_view_of_cluster(view->shared_view());
    if (master_link_ != nullptr) master_link_->set_view(*view->shared_view());
  });
}

void ShardThread::set_view_of_cluster(const std::shared_ptr<const cluster::ClusterView>& view) {
  const bool was_alone = cluster_->alone();
  cluster_->set_view(view);
  apply_store_settings();
  if (cluster_->alone() == was_alone) return;
  runtime::schedule_this_thread(was_alone ? runtime::WakesUp::late : runtime::WakesUp::soon);
  loop_->set_gathering(was_alone);
}

void ShardThread::set_proof(const cluster::PeerProof& proof) {
  loop_->post([this, proof] { cluster_->set_proof(proof); });
}

void ShardThread::apply(const Config& config, runtime::RelaySettings relay) {
  const unsigned shards = relay.shards;
  loop_->post([this, engine = engine_settings(config), store = store_settings(config, shards),
               policy = sync_policy(config), format = data_format(config),
               link_settings = master_link_settings(config), tls = config.tls,
               sockets = config.sockets, read_leases = config.read_leases,
               relay = std::move(relay)] {
    loop_->set_socket_options(sockets);
    assembly_->apply(engine);
    this->engine().relay().apply(relay);
    cluster_->replica_reads().set_enabled(read_leases);
    if (std::exchange(tls_, tls) != tls) region_tls_ = nullptr;
    if (master_link_ != nullptr) master_link_->apply(link_settings);
    configured_ = store;
    apply_store_settings();
    store_->journal().set_policy(policy);
    store_->journal().raise_version(static_cast<uint32_t>(format));
    scheduler_->set_syncs_always(policy == storage::SyncPolicy::always);
  });
}

void ShardThread::apply_store_settings() {
  store_->settings() = configured_;
  if (cluster_->view() != nullptr) {
    store_->settings() =
        within_limits_of_replicas(configured_, *cluster_->view(), store_->shape().shards);
  }
  engine().availability().update();
}

void ShardThread::stop(std::function<void(bool clean)> ended) {
  loop_->post([this, ended = std::move(ended)] {
    if (ending_ != Ending::not_requested) return;
    ending_ = Ending::clean;
    on_ended_ = ended;
    stop_deadline_ = loop_->start_timer(kStopDeadlineUs, 0, [this] {
      ending_ = Ending::failed;
      loop_->stop();
    });
    engine().regions()->stop();
    cluster_->leave([this] {
      // The requests of other nodes get their responses in this turn and the next.
      scheduler_->after_turn(*loop_, [this] {
        loop_->post([this] {
          cluster_->part();  // Otherwise there would always be more to make durable.
          end_when_durable();
        });
      });
    });
  });
}

// Distributed transactions, elections and expiry go on meanwhile, so this may take several syncs.
void ShardThread::end_when_durable() {
  store_->syncs().when_synced(store_->journal().end_position(), [this] {
    if (!store_->write_refusal().empty()) ending_ = Ending::failed;
    if (ending_ == Ending::failed || durable()) return loop_->stop();
    end_when_durable();
  });
}

bool ShardThread::durable() const {
  const storage::Journal& journal = store_->journal();
  return journal.synced_position() >= journal.end_position();
}

void ShardThread::join() {
  if (thread_.joinable()) thread_.join();
}

void connect_shards(const ShardThreads& shards, uint64_t cluster_key) {
  std::vector<coordinator::ShardScheduler*> schedulers;
  std::vector<redis::ShardEnv*> engines;
  for (const auto& shard : shards) {
    schedulers.push_back(&shard->scheduler());
    engines.push_back(&shard->engine());
  }
  for (const auto& shard : shards) {
    shard->scheduler().connect(schedulers);
    shard->engine().connect(engines);
    shard->engine().set_cluster_key(cluster_key);
  }
}

}  // namespace quorate::server
