// How a node starts, step by step: see NodeImpl::open().
#include <algorithm>
#include <csignal>
#include <spdlog/spdlog.h>
#include <utility>

#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/storage/store/spread_databases.h"

#include "server/config/access.h"
#include "server/config/config_values.h"
#include "server/node/node_impl.h"
#include "server/node/settings_of.h"

namespace quorate::server {
namespace {

constexpr std::string_view kStoreIdRecord = "store-id";
constexpr unsigned kPeerKeepAliveS = 60;

}  // namespace

runtime::Status NodeImpl::open() {
  for (const std::string& warning : start_.warnings) spdlog::warn("{}", warning);
  for (auto step : {&NodeImpl::open_directory, &NodeImpl::open_rows, &NodeImpl::open_identity,
                    &NodeImpl::take_over_earlier_data, &NodeImpl::prepare_node_tls,
                    &NodeImpl::open_shards, &NodeImpl::open_cluster, &NodeImpl::listen,
                    &NodeImpl::recover, &NodeImpl::look_for_dump, &NodeImpl::listen_for_nodes}) {
    const auto status = (this->*step)();
    if (status) continue;
    // Nothing is in its journals, and a supervisor may try again and again.
    const uint64_t life = shards_.empty() ? 0 : identity_.starts;
    const auto removed = storage::remove_journals(*files_, directory_, life, life + 1);
    if (!removed) spdlog::warn("{}", removed.error().message);
    return status;
  }
  return {};
}

runtime::Status NodeImpl::open_directory() {
  directory_ = start_.config.dir;
  if (auto made = files_->make_directory(directory_); !made) {
    return runtime::fail("Can't use the data directory: " + made.error().message);
  }
  auto lock = files_->lock(path("quorate.lock"));
  if (!lock) {
    if (lock.error().code == EWOULDBLOCK) {
      return runtime::fail("Another instance is using the data directory '" + directory_ + "'");
    }
    return runtime::fail("Can't lock the data directory: " + lock.error().message);
  }
  lock_ = std::move(*lock);
  if (files_->exists(path(kLeftFile))) {  // this life may take writes that no other node has
    if (auto removed = files_->remove(path(kLeftFile)); !removed) return removed;
    if (auto synced = files_->sync_directory(directory_); !synced) return synced;
  }
  if (const std::string& file = start_.config.pidfile; !file.empty()) {
    auto written = runtime::replace_file(*files_, file, fmt::format("{}\n", runtime::process_id()));
    // A stock redis.conf names one where only root may write.
    if (!written) spdlog::warn("No pidfile: {}", written.error().message);
  }
  return {};
}

runtime::Status NodeImpl::open_rows() {
  storage::RowStore::Options options;
  options.directory = path("rows");
  if (auto made = files_->make_directory(options.directory); !made) return made;
  auto rows = storage::RowStore::open(options);
  if (!rows) return std::unexpected(rows.error());
  rows_ = std::move(*rows);
  return {};
}

runtime::Status NodeImpl::open_identity() {
  auto loaded = cluster::load_identity(*files_, path("node.identity"));
  if (!loaded) return std::unexpected(loaded.error());
  std::optional<std::string> store_id;
  {
    auto reading = rows_->begin_read();
    if (!reading) return std::unexpected(reading.error());
    auto record = (*reading)->get_meta(kStoreIdRecord);
    if (!record) return std::unexpected(record.error());
    store_id = std::move(*record);
  }
  if (!loaded->has_value() && store_id) {
    return runtime::fail(
        "the data directory '" + directory_ +
        "' has data but no node.identity, which gives it meaning: restore that file "
        "or start with an empty directory");
  }
  identity_found_ = loaded->has_value();
  identity_ = identity_found_ ? std::move(**loaded) : cluster::NodeIdentity::make(*random_);
  if (identity_.clean) stopped_ms_ = files_->modified_ms(path("node.identity")).value_or(0);
  const bool store_known = !identity_found_ || store_id == identity_.store_id;
  if (!store_known) spdlog::warn("The row store is not this node's last one: taking a new epoch");
  const auto spread = storage::has_spread_databases(*files_, directory_);
  if (!spread) return std::unexpected(spread.error());
  const bool unclean = !identity_.clean;
  const auto members = cluster::load_members(*files_, path("members"));
  if (!members) return std::unexpected(members.error());
  const bool member = (*members && (*members)->size() > 1) || !start_.config.cluster_seeds.empty();
  if (identity_found_ && member) {
    identity_.begin_member_incarnation(*random_);
    if (unclean) spdlog::info("The last stop was not a clean one");
  } else if (identity_.begin_incarnation(store_known && !*spread) && store_known && unclean) {
    spdlog::info("The last stop was not a clean one: taking epoch {}", identity_.epoch);
  }
  if (auto saved = cluster::save_identity(*files_, path("node.identity"), identity_); !saved) {
    return saved;
  }
  if (store_id == identity_.store_id) return {};
  auto writing = rows_->begin_write();
  if (!writing) return std::unexpected(writing.error());
  if (auto put = (*writing)->put_meta(kStoreIdRecord, identity_.store_id); !put) return put;
  return (*writing)->commit();
}

runtime::Status NodeImpl::take_over_earlier_data() {
  const auto spread = storage::has_spread_databases(*files_, directory_);
  if (!spread || !*spread) return spread ? runtime::Status() : std::unexpected(spread.error());
  const Config& config = start_.config;
  const storage::ShardStore::Shape shape{
      0, 1, config.databases, *identity_.actors.find(identity_.actor()), identity_.hash_seed};
  return storage::gather_spread_databases({*files_, directory_, *rows_, identity_.actors, shape,
                                           config.maxmemory_bytes, identity_.starts,
                                           config.repair_journal});
}

runtime::Status NodeImpl::prepare_node_tls() {
  const Config& config = start_.config;
  if (config.tls_cluster == TlsCluster::no) return {};
  if (config.tls.cert_file.empty()) {
    spdlog::warn("Nodes talk to each other in plain text: there is no tls-cert-file");
    return {};
  }
  runtime::TlsSettings settings = config.tls;
  settings.peers = runtime::TlsPeers::yes;
  auto files = runtime::TlsFiles::open(std::move(settings));
  if (!files) return runtime::fail("Failed to configure TLS: " + files.error().message);
  const bool or_plain = config.tls_cluster == TlsCluster::prefer;
  node_tls_ = std::make_shared<NodeTls>(std::move(*files), or_plain);
  tls_connector_ = connector_over(node_tls_, *loop_);
  return {};
}

runtime::Status NodeImpl::start_workers() {
  const Config& config = start_.config;
  sync_thread_ = runtime::make_worker_thread("journal-sync");
  checkpoint_thread_ = runtime::make_worker_thread("checkpoint", runtime::Priority::background);
  std::vector<runtime::Executor*> pool;
  // Clients and replication wait for these threads, so they must not starve on a busy machine.
  for (unsigned i = 0; i < config.cold_read_threads; ++i) {
    cold_pool_.push_back(runtime::make_worker_thread("cold-read-" + std::to_string(i)));
    pool.push_back(cold_pool_.back().get());
  }
  cold_reader_ = std::make_unique<storage::ColdReader>(*rows_, pool, &runtime::pause_this_thread);
  compress_thread_ = runtime::make_worker_thread("compress", runtime::Priority::background);
  auto compressor = storage::Compressor::open(*rows_, *compress_thread_, *checkpoint_thread_);
  if (!compressor) return std::unexpected(compressor.error());
  compressor_ = std::move(*compressor);
  return {};
}

runtime::Status NodeImpl::open_shards() {
  const Config& config = start_.config;
  const unsigned threads = shard_threads(config, runtime::core_count());
  if (auto started = start_workers(); !started) return started;

  info_.version = start_.version;
  info_.redis_version = kRedisVersion;
  info_.node_id = object::node_id_text(identity_.node);
  info_.run_id = cluster::random_hex(*random_, 20);
  info_.executable = runtime::executable_path();
  info_.config_file = start_.config_file;
  info_.data_directory = directory_;
  info_.started_ms = clock_->wall_ms();
  info_.process_id = runtime::process_id();
  info_.tcp_port = client_port(config);
  info_.cluster_enabled = config.cluster_enabled;
  info_.threads = threads;

  actors_ = std::make_unique<ActorRegistry>(*loop_, *sync_thread_, *files_, path("node.identity"),
                                            identity_);
  ShardThread::Shared shared{
      *files_,      *rows_,   *cold_reader_, *sync_thread_, *checkpoint_thread_,
      *compressor_, *actors_, commands_,     *this};
  shared.peers = data_links_settings(config, identity_);
  shared.node_tls = node_tls_;
  shared.transferred = [this](unsigned shard, uint64_t ring) {
    loop_->post([this, shard, ring] { cluster_->transferred(shard, ring); });
  };
  shared.doubted = [this](const object::NodeId& node) {
    loop_->post([this, node] { cluster_->doubt(node); });
  };
  shared.liveness = [this](unsigned shard, cluster::Liveness own) {
    loop_->post([this, shard, own] { cluster_->set_liveness(shard, own); });
  };
  shared.tell_link = [this](bool linked) { loop_->post([this, linked] { tell_link(linked); }); };
  const object::ActorId actor = *identity_.actors.find(identity_.actor());
  for (unsigned i = 0; i < threads; ++i) {
    const storage::Journal::Options journal{
        directory_,         identity_.starts, i, threads, config.journal_segment_size_bytes,
        sync_policy(config)};
    const storage::ShardStore::Shape shape{i, threads, config.databases, actor,
                                           identity_.hash_seed};
    auto shard = ShardThread::make(shared, journal, shape, config);
    if (!shard) return std::unexpected(shard.error());
    shards_.push_back(std::move(*shard));
  }
  std::vector<coordinator::ShardCoordinator*> coordinators;
  std::vector<redis::ShardEngine*> engines;
  for (auto& shard : shards_) {
    coordinators.push_back(&shard->coordinator());
    engines.push_back(&shard->engine());
  }
  for (auto& shard : shards_) {
    shard->coordinator().connect(coordinators);
    shard->engine().connect(engines);
    shard->engine().set_cluster_key(identity_.cluster_key);
  }
  apply(config);
  return {};
}

runtime::Status NodeImpl::open_cluster() {
  const Config& config = start_.config;
  ClusterControlSettings settings = cluster_settings(config);
  settings.node = identity_.node;
  settings.epoch = identity_.epoch;
  settings.life = identity_.starts;
  settings.cluster_key = identity_.cluster_key;
  settings.file = path("members");
  settings.machine = runtime::host_name();
  settings.shards = static_cast<uint16_t>(shards_.size());
  auto users = first_users(config_, commands_);
  if (!users) return std::unexpected(users.error());
  settings.users = *std::move(users);
  runtime::Connector& connector = tls_connector_ != nullptr ? *tls_connector_ : *loop_;
  auto control = ClusterControl::make({*loop_, connector, *random_, *files_, *sync_thread_, *this},
                                      std::move(settings));
  if (!control) return std::unexpected(control.error());
  cluster_ = std::move(*control);
  load_fence_ = std::make_unique<LoadFence>(*loop_, *cluster_, identity_.node);
  loop_->set_turn_end([this] { cluster_->end_turn(); });
  acceptor_ = std::make_unique<PeerAcceptor>(
      *loop_, node_tls_,
      PeerAcceptor::Ways{[this](runtime::AcceptedSocket socket) {
                           auto stream = runtime::adopt(*loop_, std::move(socket), kPeerKeepAliveS);
                           if (stream) cluster_->accept(std::move(*stream));
                         },
                         [this](const cluster::LaneRequest& lane, runtime::AcceptedSocket socket) {
                           shards_[lane.index % shards_.size()]->accept_peer(
                               lane.lane, std::move(socket), kPeerKeepAliveS);
                         }});
  return {};
}

void NodeImpl::catch_signals() {
  for (const int signal : {SIGTERM, SIGINT}) {
    auto caught = loop_->on_signal(signal, [this, signal] {
      spdlog::info("Received {}, stopping", signal == SIGTERM ? "SIGTERM" : "SIGINT");
      const bool again = std::exchange(told_to_stop_, true);
      if (again || !running_ || !saves_at_end()) return stop();
      save_and_shutdown([this] { stop(); });
    });
    if (!caught) spdlog::warn("{}", caught.error().message);
  }
  for (const int ignored : {SIGPIPE, SIGHUP}) ::signal(ignored, SIG_IGN);
}

// From now on clients are told that their keys are loaded.
runtime::Status NodeImpl::listen() {
  loading_.begin();
  for (auto& shard : shards_) {
    shard->engine().availability().begin_recovery();
    shard->assembly().set_cluster(std::make_shared<const redis::ClusterReplies>(cluster_->view()));
  }
  catch_signals();
  if (auto ready = prepare_tls(start_.config); !ready) {
    return runtime::fail("Failed to configure TLS: " + ready.error().message);
  }
  config_.check_by([this](const Config& next, std::span<const redis::Settings::Change> changes) {
    const auto of_tls = [](const auto& change) {
      return change.first.size() > 4 && lower_case(change.first.substr(0, 4)) == "tls-";
    };
    if (std::ranges::none_of(changes, of_tls)) return runtime::Status();
    auto ready = prepare_tls(next);
    if (ready) return ready;
    spdlog::warn("TLS stays as it was: {}", ready.error().message);
    return runtime::Status(runtime::fail("Unable to update TLS configuration. Check server logs."));
  });
  auto open = listeners_.open_for_clients(
      start_.config, [this](int socket) { accept(socket); },
      [this](int socket) { tls_files_ ? accept_tls(socket, true) : accept(socket); });
  if (!open || start_.config.http_port == 0) return open;
  listeners_.open_for_http(start_.config, [this](int socket) { accept_http(socket); });
  return {};
}

runtime::Status NodeImpl::recover() {
  info_.startup_bytes = runtime::process_memory().allocated;
  std::vector<storage::ShardStore*> stores;
  stores.reserve(shards_.size());
  for (auto& shard : shards_) stores.push_back(&shard->store());
  const uint64_t began_us = clock_->monotonic_us();
  const auto progress = [&](uint64_t done, uint64_t all) {
    loading_.reach(done, all);
    loading_.serve_clients();
  };
  const auto fetch = [this](std::vector<storage::RowKey> keys) {
    std::vector<storage::ColdResult> rows;
    runtime::run_and_wait([&](runtime::Executor& caller) {
      cold_reader_->read(std::move(keys), caller,
                         [&](std::vector<storage::ColdResult> found) { rows = std::move(found); });
    });
    return rows;
  };
  auto report = storage::recover({*files_, directory_, *rows_, fetch, stores, identity_.starts,
                                  start_.config.repair_journal, progress});
  if (!report) return std::unexpected(std::move(report.error()));
  recovery_ = std::move(*report);
  for (const std::string& line : recovery_.torn) spdlog::warn("{}", line);
  info_.recovered_keys = recovery_.keys;
  info_.recovery_ms = (clock_->monotonic_us() - began_us) / 1000;
  for (auto& shard : shards_) shard->engine().availability().end_recovery();
  holds_data_ = anything_written();
  if (recovery_.found_journal) watch_first_checkpoints();
  return {};
}

// REQUIRES: the shards' threads do not run.
bool NodeImpl::anything_written() const {
  return std::ranges::any_of(shards_, [](const auto& shard) { return shard->was_written(); });
}

// Journals of earlier lives are needed until every shard has taken a checkpoint of what they held.
void NodeImpl::watch_first_checkpoints() {
  first_checkpoints_missing_ = shards_.size();
  for (auto& shard : shards_) {
    shard->store().checkpoint([this] {
      loop_->post([this] {
        if (--first_checkpoints_missing_ != 0) return;
        sync_thread_->post([files = files_.get(), directory = directory_, life = identity_.starts] {
          auto removed = storage::remove_journals(*files, directory, 0, life);
          if (!removed) spdlog::warn("Old journals stay: {}", removed.error().message);
        });
      });
    });
  }
}

runtime::Status NodeImpl::look_for_dump() {
  const bool joins = cluster_->members().size() > 1 || !start_.config.cluster_seeds.empty();
  dump_load_ = std::make_unique<DumpLoad>(*loop_, loading_, *load_fence_, *files_, directory_);
  const cluster::MemberList& members = cluster_->members();
  const bool fenced_member =
      members.size() > 1 && members.setting(cluster::kLoadSetting) != nullptr;
  const bool nothing_loaded = joins && !holds_data_ && !cluster_->view()->load();
  if (fenced_member || nothing_loaded) {
    if (auto forgotten = dump_load_->forget_begun(); !forgotten) return forgotten;
  }
  const auto due = dump_load_->is_due(start_.config, !holds_data_, joins);
  if (!due) return std::unexpected(due.error());
  if (!*due && holds_data_) dump_load_->look_for_newer(start_.config, stopped_ms_);
  if (!*due) dump_load_ = nullptr;
  return {};
}

runtime::Status NodeImpl::listen_for_nodes() {
  const bool wanted = cluster_->members().size() > 1;
  return listeners_.open_for_nodes(start_.config, wanted, [this](int fd) { accept_node(fd); });
}

runtime::Result<std::unique_ptr<Node>> Node::start(Start start) {
  // CONFIG GET dir answers where the data is, wherever the client is.
  std::string& directory = start.config.dir;
  while (directory.starts_with("./")) directory.erase(0, 2);
  if (directory == ".") directory.clear();
  if (!directory.starts_with('/')) directory = runtime::current_directory() + "/" + directory;
  while (directory.size() > 1 && directory.ends_with('/')) directory.pop_back();
  auto fewer = limit_clients(start.config, runtime::allow_open_files());
  if (fewer) start.warnings.push_back(*std::move(fewer));
  auto node = std::make_unique<NodeImpl>(std::move(start));
  if (auto opened = node->open(); !opened) return std::unexpected(opened.error());
  return node;
}

}  // namespace quorate::server
