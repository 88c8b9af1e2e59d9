#include "simulator/sim_node.h"

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <utility>

#include "quorate/runtime/stream_relay.h"
#include "quorate/session/session_table.h"
#include "quorate/storage/store/consensus/election_store.h"
#include "quorate/storage/store/consensus/turn_history.h"
#include "quorate/storage/store/removal/memory_shares.h"

#include "server/lost_writes.h"

namespace quorate::sim {
namespace {

constexpr uint64_t kStopDeadlineUs = 10'000'000;
constexpr uint64_t kStopStepUs = 10'000;
constexpr uint64_t kMapBytes = 64ull << 20;
constexpr std::string_view kStoreIdRecord = "store-id";
constexpr const char* kRowsFile = "/data.mdb";

std::string make_directory_in_memory() {
  std::string pattern =
      std::filesystem::exists("/dev/shm")
          ? "/dev/shm/quorate_sim_XXXXXX"
          : std::filesystem::temp_directory_path().string() + "/quorate_sim_XXXXXX";
  if (::mkdtemp(pattern.data()) == nullptr) std::abort();
  return pattern;
}

}  // namespace

SimNode::SimNode(SimWorld& world, uint64_t seed, NodeId number)
    : world_(world),
      seed_(seed),
      number_(number),
      disk_(seed * 7 + 1),
      observer_(disk_),
      rows_directory_(make_directory_in_memory()),
      random_(runtime::make_seeded_random(seed * 7 + 2)) {
  redis::register_all_commands(commands_);
}

SimNode::~SimNode() {
  world_.crash(number_);
  tear_down();
  std::filesystem::remove_all(rows_directory_);
}

void SimNode::tear_down() {
  if (network_ != nullptr) network_->stop_listening(number_);
  control_plane_.reset();
  tls_acceptor_.reset();
  for (Shard& shard : shards_) {
    shard.assembly.reset();
    shard.engine = nullptr;
    shard.cluster.reset();
    shard.tls_connector.reset();
    shard.connector.reset();
    shard.scheduler.reset();
    shard.store.reset();
  }
  io_changes_.reset();
  io_workers_.clear();
  shards_.clear();
  io_loops_.clear();
  compress_worker_.reset();
  compressor_.reset();
  cold_reader_.reset();
  rows_.reset();
  control_.reset();
  sync_worker_.reset();
  checkpoint_worker_.reset();
  cold_worker_.reset();
  control_loop_.reset();
}

void SimNode::pause(uint64_t us) {
  if (!running()) return;
  control_loop_->stand_still_until(world_.now_us() + us);
  for (Shard& shard : shards_) shard.loop->stand_still_until(world_.now_us() + us);
  for (const auto& loop : io_loops_) loop->stand_still_until(world_.now_us() + us);
}

void SimNode::hang_writes(uint64_t us) {
  for (Shard& shard : shards_) {
    shard.loop->stand_still_until(world_.now_us() + us);
    shard.scheduler->disk_waits().write.begin(UINT64_MAX, 0);
  }
}

void SimNode::crash_process() {
  world_.crash(number_);
  tear_down();
  disk_.crash_process();
}

void SimNode::lose_power() {
  crash_process();
  disk_.lose_power();
  ++boots_;
}

void SimNode::flip_row_bit(uint64_t offset, unsigned bit) {
  std::fstream rows(rows_directory_ + kRowsFile, std::ios::binary | std::ios::in | std::ios::out);
  const auto position = static_cast<std::streamoff>(offset);
  const int byte = rows.seekg(position).get();
  rows.seekp(position).put(static_cast<char>(byte ^ (1 << bit)));
}

bool SimNode::has_recovered() {
  if (!running() || world_.now_us() < scrubbed_us_) return false;
  return std::ranges::all_of(shards_, [](const Shard& shard) {
    return shard.store->elections().history().forgetful().empty() &&
           shard.store->damage().all().empty();
  });
}

bool SimNode::has_synced_everything() const {
  return running() && std::ranges::all_of(shards_, [](const Shard& shard) {
           return shard.store->journal().synced_position() >= shard.store->journal().end_position();
         });
}

SimNode::Snapshot SimNode::snapshot() {
  Snapshot copy;
  for (const std::string& name : disk_.list(directory_).value_or(std::vector<std::string>())) {
    const std::string path = directory_ + "/" + name;
    if (auto bytes = disk_.contents(path)) copy.files[path] = *std::move(bytes);
  }
  std::ostringstream rows;
  rows << std::ifstream(rows_directory_ + kRowsFile, std::ios::binary).rdbuf();
  copy.rows = rows.str();
  return copy;
}

void SimNode::restore(const Snapshot& copy) {
  for (const std::string& name : disk_.list(directory_).value_or(std::vector<std::string>())) {
    (void)disk_.remove(directory_ + "/" + name);
  }
  (void)disk_.sync_directory(directory_);
  for (const auto& [path, bytes] : copy.files) disk_.put(path, bytes);
  std::ofstream(rows_directory_ + kRowsFile, std::ios::binary | std::ios::trunc) << copy.rows;
}

runtime::Status SimNode::start(const Options& options, JournalObserver::OnChange on_change) {
  ++lives_;
  auto opened = open(options);
  if (!opened) {
    world_.crash(number_);
    tear_down();
    return opened;
  }
  observer_.begin_incarnation(identity_.starts, options.shards, std::move(on_change));
  for (Shard& shard : shards_) shard.store->start_background();
  scrubbed_us_ = world_.now_us() + 2 * options.store.scrub_delay_us;
  return {};
}

runtime::Status SimNode::open(const Options& options) {
  control_loop_ = world_.make_loop(number_);
  sync_worker_ = world_.make_worker(number_);
  checkpoint_worker_ = world_.make_worker(number_);
  cold_worker_ = world_.make_worker(number_);
  control_ = std::make_unique<redis::FakeServerControl>(*control_loop_);
  // Shared settings, such as ACL users, only work on a node that is in no SimCluster.
  if (network_ == nullptr) {
    control_->cluster_admin.settings_changed = [this] {
      const auto cluster =
          redis::cluster_of_one(control_->server.node_id, control_->cluster_admin.settings);
      for (Shard& shard : shards_) {
        shard.loop->post([&assembly = *shard.assembly, cluster] { assembly.set_cluster(cluster); });
      }
    };
  }
  control_->server.run_id = std::to_string(number_) + " since " + std::to_string(world_.now_us());
  if (auto made = disk_.make_directory(directory_); !made) return made;
  auto rows = open_rows();
  if (!rows) return std::unexpected(rows.error());
  rows_ = std::make_unique<FaultyRowStore>(*std::move(rows), seed_ * 1000 + lives_);
  cold_reader_ = std::make_unique<storage::ColdReader>(
      *rows_, std::vector<runtime::Executor*>{cold_worker_.get()});
  compresses_ = compresses_ || options.store.compression.on;
  if (compresses_) {
    compress_worker_ = world_.make_worker(number_);
    auto compressor = storage::Compressor::open(*rows_, *compress_worker_, *checkpoint_worker_);
    if (!compressor) return std::unexpected(compressor.error());
    compressor_ = *std::move(compressor);
  }
  if (auto identified = open_identity(options); !identified) return identified;
  if (auto opened = open_shards(options); !opened) return opened;
  if (auto listening = listen(options); !listening) return listening;
  if (options.io_threads != 0) start_io_threads(options.io_threads);
  return recover(options);
}

runtime::Result<std::unique_ptr<storage::RowStore>> SimNode::open_rows() const {
  storage::RowStore::Options options;
  options.directory = rows_directory_;
  options.map_bytes = kMapBytes;
  options.sync = false;
  return storage::RowStore::open(options);
}

void SimNode::start_io_threads(unsigned count) {
  for (unsigned i = 0; i < count; ++i) {
    io_loops_.push_back(world_.make_loop(number_));
    io_workers_.push_back(std::make_unique<runtime::RelayWorker>(*io_loops_.back()));
  }
  io_changes_ = control_loop_->start_timer(0, 7 * kMs, [this] {
    runtime::RelaySettings settings{.workers = {}, .is_always_active = true};
    for (const auto& worker : io_workers_) {
      if (random_->below(2) == 0) settings.workers.push_back(worker.get());
    }
    for (Shard& shard : shards_) {
      shard.loop->post([engine = shard.engine, settings] { engine->relay().apply(settings); });
    }
  });
}

runtime::Status SimNode::open_identity(const Options& options) {
  const std::string path = directory_ + "/node.identity";
  auto loaded = cluster::load_identity(disk_, path);
  if (!loaded) return std::unexpected(loaded.error());
  auto reading = rows_->begin_read();
  if (!reading) return std::unexpected(reading.error());
  auto store_id = (*reading)->get_meta(kStoreIdRecord);
  if (!store_id) return std::unexpected(store_id.error());
  reading->reset();
  const bool found = loaded->has_value();
  if (!found && *store_id) return runtime::fail("the rows are there, the identity is not");
  identity_ = found ? std::move(**loaded) : cluster::NodeIdentity::make(*random_);
  has_stopped_cleanly_ = identity_.clean;
  identity_.note_boot(std::to_string(boots_), options.policy == storage::SyncPolicy::always);
  if (found && network_ != nullptr) {
    identity_.begin_member_incarnation(*random_);
  } else {
    identity_.begin_incarnation(!found || *store_id == identity_.store_id);
  }
  if (auto saved = cluster::save_identity(disk_, path, identity_); !saved) return saved;
  if (*store_id == identity_.store_id) return {};
  auto writing = rows_->begin_write();
  if (!writing) return std::unexpected(writing.error());
  if (auto put = (*writing)->put_meta(kStoreIdRecord, identity_.store_id); !put) return put;
  return (*writing)->commit();
}

runtime::Status SimNode::open_shards(const Options& options) {
  const object::ActorId actor = *identity_.actors.find(identity_.actor());
  std::vector<coordinator::ShardScheduler*> schedulers;
  std::vector<redis::ShardEnv*> engines;
  const auto shares = std::make_shared<storage::MemoryShares>(options.shards);
  for (unsigned i = 0; i < options.shards; ++i) {
    Shard shard;
    shard.loop = world_.make_loop(number_);
    shard.random = runtime::make_seeded_random(seed_ * 1000 + lives_ * 10 + i);
    auto journal = storage::Journal::open(
        observer_, *shard.loop, *sync_worker_,
        {directory_, identity_.starts, i, options.shards, options.segment_bytes, options.policy});
    if (!journal) return std::unexpected(journal.error());
    shard.store = std::make_unique<storage::ShardStore>(
        storage::ShardStore::Parts{*shard.loop, *shard.random, std::move(*journal), *rows_,
                                   *cold_reader_, *checkpoint_worker_, identity_.actors, shares,
                                   compressor_.get()},
        storage::ShardStore::Shape{i, options.shards, kDatabases, actor, identity_.hash_seed},
        options.store);
    shard.scheduler =
        std::make_unique<coordinator::ShardScheduler>(*shard.loop, *shard.store, identity_.actors);
    shard.scheduler->set_syncs_always(options.policy == storage::SyncPolicy::always);
    redis::EngineSettings settings;
    settings.databases = kDatabases;
    settings.region = options.region;
    settings.key_event_classes = options.key_event_classes;
    shard.assembly = std::make_unique<server::ShardAssembly>(
        redis::ShardEngine::Parts{*shard.loop, *shard.random, *shard.scheduler, commands_,
                                  *control_},
        i, settings);
    shard.engine = &shard.assembly->engine();
    if (network_ != nullptr) join_network(shard, i, options);
    schedulers.push_back(shard.scheduler.get());
    shard.assembly->set_cluster(redis::cluster_of_one(control_->server.node_id));
    engines.push_back(shard.engine);
    shards_.push_back(std::move(shard));
  }
  for (Shard& shard : shards_) {
    shard.scheduler->connect(schedulers);
    shard.engine->connect(engines);
  }
  return {};
}

void SimNode::join_network(Shard& shard, unsigned index, const Options& options) {
  // Tombstones that are found must outlive the first checkpoint.
  shard.store->set_keeps_tombstones(true);
  shard.connector = network_->connector(*shard.loop);
  if (options.tls) shard.tls_connector = connector_over_tls(*shard.connector, *shard.loop);
  runtime::Connector& connector = options.tls ? *shard.tls_connector : *shard.connector;
  coordinator::ShardCluster::Settings settings;
  settings.links.hello.cluster_name = kClusterName;
  settings.links.hello.node = identity_.node;
  settings.shard = index;
  settings.shards = options.shards;
  settings.replicator = options.replicator;
  settings.reads = options.reads;
  settings.settles = options.settles;
  settings.source = options.source;
  settings.ranges = options.ranges;
  settings.on_liveness = [this, index](cluster::Liveness own) {
    if (control_plane_ != nullptr) control_plane_->on_liveness(index, own);
  };
  settings.on_elected = [this, index](uint64_t round) {
    if (control_plane_ != nullptr && index == 0) control_plane_->on_elected(round);
  };
  settings.on_transferred = [this, index](uint64_t ring_digest) {
    if (control_plane_ != nullptr) control_plane_->on_transferred(index, ring_digest);
  };
  settings.on_silent = [this](const object::NodeId& node) {
    if (control_plane_ != nullptr) control_plane_->on_silent(node);
  };
  shard.cluster = std::make_unique<coordinator::ShardCluster>(
      coordinator::ShardCluster::Parts{*shard.loop, connector, *shard.random, *shard.scheduler,
                                       identity_.actors, *this},
      settings);
  shard.cluster->replica_reads().set_enabled(options.read_leases);
  shard.assembly->serve_peers(*shard.cluster, [&plain = *shard.connector](const auto&) {
    return redis::borrowed_connector(plain);
  });
}

runtime::Status SimNode::listen(const Options& options) {
  if (network_ == nullptr) return {};
  network_->listen_to_regions(*shards_.back().loop, [this](auto stream) {
    shards_.back().engine->sessions().open(std::move(stream), ++clients_);
  });
  SimLoop& loop = *shards_.front().loop;
  if (!options.tls) {
    network_->dispatch_peers(loop, kPeerPort, std::bind_front(&SimNode::handler_of, this));
    return {};
  }
  if (options.shards != 1) return runtime::fail("simulated TLS works with one shard only");
  tls_acceptor_ = std::make_unique<TlsAcceptor>(loop, [this](cluster::PeerLane lane, auto stream) {
    shards_.front().cluster->accept(lane, std::move(stream));
  });
  network_->listen(loop, kPeerPort,
                   [this](auto stream) { tls_acceptor_->take(std::move(stream)); });
  return {};
}

// A shard talks only to the shards with its number, which the hello names.
SimNetwork::PeerHandler SimNode::handler_of(const cluster::LaneRequest& request) {
  if (request.lane == cluster::PeerLane::gossip) {
    return {control_loop_.get(), [this](std::unique_ptr<runtime::Stream> stream) {
              if (control_plane_ != nullptr) control_plane_->accept_gossip(std::move(stream));
            }};
  }
  Shard& shard = shards_[request.index % shards_.size()];
  return {shard.loop.get(), [&shard, lane = request.lane](std::unique_ptr<runtime::Stream> stream) {
            shard.cluster->accept(lane, std::move(stream));
          }};
}

void SimNode::intern(std::vector<object::Actor> actors, Done done) {
  std::vector<object::ActorId> handles;
  const size_t before = identity_.actors.size();
  for (const object::Actor& actor : actors) handles.push_back(identity_.actors.intern(actor));
  if (identity_.actors.size() != before) {
    const auto saved = cluster::save_identity(disk_, directory_ + "/node.identity", identity_);
    if (!saved) return done(std::unexpected(saved.error()));
  }
  done(std::move(handles));
}

void SimNode::set_members(const cluster::MemberList& members,
                          std::function<void(const cluster::MemberList&)> changed) {
  auto& admin = control_->cluster_admin;
  admin.settings = members;
  if (admin.settings_changed) return;
  admin.settings_changed = [&admin, changed = std::move(changed)] { changed(admin.settings); };
}

void SimNode::set_view(const std::shared_ptr<const cluster::ClusterView>& view) {
  view_ = view;
  const auto replies = std::make_shared<const redis::ClusterReplies>(view);
  for (Shard& shard : shards_) {
    shard.loop->post([assembly = shard.assembly.get(), cluster = shard.cluster.get(), replies] {
      assembly->set_cluster(replies);
      cluster->set_view(replies->shared_view());
    });
  }
}

runtime::Status SimNode::set_cluster_key(uint64_t key) {
  identity_.cluster_key = key;
  for (Shard& shard : shards_) {
    shard.loop->post([engine = shard.engine, key] { engine->set_cluster_key(key); });
  }
  return cluster::save_identity(disk_, directory_ + "/node.identity", identity_);
}

runtime::Status SimNode::recover(const Options& options) {
  std::vector<storage::ShardStore*> stores;
  for (Shard& shard : shards_) stores.push_back(shard.store.get());
  const auto fetch = [this](const std::vector<storage::RowKey>& keys) {
    std::vector<storage::ColdResult> rows;
    const auto reading = rows_->begin_read();
    for (const storage::RowKey& key : keys) {
      using Kind = storage::ColdResult::Kind;
      auto row = reading ? (*reading)->get(key) : std::unexpected(reading.error());
      if (!row) {
        rows.push_back({key, Kind::failed, {}, row.error()});
      } else if (!row->has_value()) {
        rows.push_back({key, Kind::absent, {}, {}});
      } else {
        const Kind kind = (*row)->damaged ? Kind::damaged : Kind::found;
        rows.push_back({key, kind, std::string((*row)->value), {}});
      }
    }
    return rows;
  };
  const size_t window_bytes = size_t{1} << (6 + (seed_ + lives_) % 12);
  storage::RecoveryTask task{disk_,          directory_, *rows_,
                             fetch,          stores,     identity_.starts,
                             options.repair, nullptr,    window_bytes};
  task.has_replicas = view_ != nullptr && view_->may_discard_writes();
  auto report = storage::recover(task);
  if (!report) return std::unexpected(report.error());
  recovery_ = std::move(*report);
  server::note_losses(identity_, has_stopped_cleanly_, recovery_, task);
  if (recovery_.found_journal) watch_first_checkpoints();
  return {};
}

void SimNode::watch_first_checkpoints() {
  first_checkpoints_missing_ = shards_.size();
  for (Shard& shard : shards_) {
    shard.store->checkpoint([this] {
      control_loop_->post([this] {
        if (--first_checkpoints_missing_ != 0) return;
        sync_worker_->post([this, life = identity_.starts] {
          (void)storage::remove_journals(disk_, directory_, 0, life);
        });
      });
    });
  }
}

// Operations over several shards and expiry go on until the end: only silence is durable.
bool SimNode::stop_cleanly() {
  size_t stopping = 0;
  for (Shard& shard : shards_) {
    shard.loop->post(
        [&stopping, &shard] { shard.engine->sessions().drain([&stopping] { ++stopping; }); });
  }
  const auto durable = [&] {
    return stopping == shards_.size() && std::ranges::all_of(shards_, [](const Shard& shard) {
             const storage::Journal& journal = shard.store->journal();
             return journal.synced_position() >= journal.end_position();
           });
  };
  const uint64_t deadline_us = world_.now_us() + kStopDeadlineUs;
  while (!durable() && world_.now_us() < deadline_us) {
    for (Shard& shard : shards_) {
      shard.loop->post([&shard] { shard.store->journal().request_sync(); });
    }
    world_.run_until(durable, world_.now_us() + kStopStepUs);
  }
  bool clean = durable();
  if (clean) {
    world_.crash(number_);
    identity_.clean = true;
    clean = cluster::save_identity(disk_, directory_ + "/node.identity", identity_).has_value();
  }
  crash_process();
  return clean;
}

std::shared_ptr<redis::Wire> SimNode::connect(unsigned shard) {
  auto wire = std::make_shared<redis::Wire>();
  SimLoop& loop = *shards_[shard].loop;
  loop.post([&loop, wire, engine = shards_[shard].engine, id = ++clients_] {
    auto stream = std::make_unique<redis::MemoryStream>(loop, wire);
    engine->sessions().open(engine->relay().wrap(std::move(stream)), id);
    if (wire->stream != nullptr) wire->stream->deliver();
  });
  return wire;
}

void SimNode::send(redis::Wire& wire, std::string_view bytes) {
  wire.to_server.append(bytes);
  if (wire.stream != nullptr) {
    wire.stream->in_turn([](redis::MemoryStream& stream) { stream.deliver(); });
  }
}

void SimNode::apply(const cluster::RegionSettings& region) {
  for (Shard& shard : shards_) {
    shard.loop->post([&assembly = *shard.assembly, region] {
      redis::EngineSettings settings = assembly.engine().settings();
      settings.region = region;
      assembly.apply(settings);
    });
  }
}

void SimNode::apply(const storage::StoreSettings& settings) {
  for (Shard& shard : shards_) {
    shard.loop->post([store = shard.store.get(), settings] { store->settings() = settings; });
  }
}

}  // namespace quorate::sim
