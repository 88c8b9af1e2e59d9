#include <algorithm>
#include <csignal>
#include <iterator>
#include <utility>

#include "quorate/acl/acl_text.h"
#include "quorate/cluster/database_map.h"
#include "quorate/config/access.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/protocol/resp/quoted_text.h"
#include "quorate/runtime/allocator.h"
#include "quorate/runtime/events.h"
#include "quorate/runtime/log.h"
#include "quorate/runtime/process.h"
#include "quorate/server/log.h"

#include "server/banner.h"
#include "server/each_shard.h"
#include "server/lost_writes.h"
#include "server/node_impl.h"
#include "server/older_members.h"
#include "server/settings_of.h"
#include "server/tls_changes.h"

namespace quorate::server {
namespace {

constexpr uint64_t kSegmentBytesOnFullDisk = 4096;
constexpr unsigned kPeerKeepAliveS = 60;
constexpr const char* kRedisVersion = "8.8.0";

}  // namespace

// ---- starting

runtime::Status NodeImpl::open() {
  for (const std::string& warning : start_.warnings) spdlog::warn("{}", warning);
  for (auto step : {&NodeImpl::prepare_node_tls, &NodeImpl::open_directory, &NodeImpl::open_shards,
                    &NodeImpl::open_cluster, &NodeImpl::listen, &NodeImpl::recover,
                    &NodeImpl::find_dump, &NodeImpl::listen_for_nodes}) {
    const auto status = (this->*step)();
    if (status) continue;
    // The journals of this incarnation are empty. They are removed so that they do not pile up when
    // a supervisor retries.
    const uint64_t incarnation = shards_.empty() ? 0 : data_.identity().starts;
    const auto removed =
        storage::remove_journals(data_.state_files(), data_.path(), incarnation, incarnation + 1);
    if (!removed) spdlog::warn("{}", removed.error().message);
    if (data_.damaged_files().give_up(status.error(), start_.config)) next_start_ = start_;
    return status;
  }
  return {};
}

runtime::Status NodeImpl::open_directory() {
  runtime::Connector& connector = tls_connector_ != nullptr ? *tls_connector_ : *loop_;
  runtime::Status status = check_older_members(start_.config, *files_, *loop_, connector, *random_);
  if (!status) return status;
  status = data_.open(start_.config, *random_);
  if (data_.has_newest_format()) start_.config.hold_data_format = false;
  if (status && start_.config.cluster_seeds.empty() && data_.damaged_files().awaits_rejoin()) {
    start_.config.cluster_seeds = data_.damaged_files().former_seeds();
  }
  return status;
}

runtime::Status NodeImpl::prepare_node_tls() {
  if (auto checked = check_outgoing_connections(config_); !checked) return checked;
  loop_->set_socket_options(start_.config.sockets);
  auto tls = open_node_tls(config_, *loop_);
  if (!tls) return std::unexpected(tls.error());
  node_tls_ = *std::move(tls);
  if (node_tls_ != nullptr) tls_connector_ = connector_over(node_tls_, *loop_);
  return {};
}

runtime::Status NodeImpl::open_shards() {
  const Config& config = start_.config;
  limits_.read(config);
  const unsigned threads = data_.shard_threads(config, limits_.cores());
  if (auto started = workers_.start(data_.rows(), config.cold_read_threads); !started)
    return started;

  fill_info(threads);

  actors_ = std::make_unique<ActorRegistry>(*loop_, workers_.sync_thread(), data_.state_files(),
                                            data_.path("node.identity"), data_.identity());
  ShardThread::Shared shared{*files_,
                             data_.state_files(),
                             data_.rows(),
                             workers_.cold_reader(),
                             workers_.sync_thread(),
                             workers_.checkpoint_thread(),
                             workers_.compressor(),
                             *actors_,
                             commands_,
                             *this,
                             cluster_};
  shared.peers = data_links_settings(config, data_.identity());
  shared.memory_shares = std::make_shared<storage::MemoryShares>(threads);
  memory_.watch(shared.memory_shares);
  shared.node_tls = node_tls_;
  shared.heartbeat = &heartbeat_;
  shared.publish_master_link = [this](bool linked) {
    loop_->post([this, linked] { publish_master_link(linked); });
  };
  const object::ActorId actor = *data_.identity().actors.find(data_.identity().actor());
  storage::Journal::Options journal = journal_options(config, threads, data_.rows());
  journal.directory = data_.path();
  journal.generation = data_.identity().starts;
  if (data_.is_full()) journal.segment_bytes_max = kSegmentBytesOnFullDisk;
  for (unsigned i = 0; i < threads; ++i) {
    journal.shard = i;
    const storage::ShardStore::Shape shape{
        i, threads, config.databases, actor, data_.identity().hash_seed, config.persistence};
    auto shard = ShardThread::make(shared, journal, shape, config);
    if (!shard) return std::unexpected(shard.error());
    shards_.push_back(std::move(*shard));
  }
  data_.reserve_space();
  connect_shards(shards_, data_.identity().cluster_key);
  apply(config);
  return {};
}

void NodeImpl::fill_info(unsigned threads) {
  const Config& config = start_.config;
  info_.version = start_.version;
  info_.redis_version = kRedisVersion;
  info_.node_id = object::node_id_text(data_.identity().node);
  info_.run_id = cluster::random_hex(*random_, 20);
  info_.executable = runtime::executable_path();
  info_.config_file = start_.config_file;
  info_.data_directory = data_.path();
  info_.started_ms = clock_->wall_ms();
  info_.process_id = runtime::process_id();
  info_.tcp_port = client_port(config);
  info_.cluster_enabled = config.cluster_enabled == Config::ClusterMode::yes;
  info_.hides_cluster = config.cluster_enabled == Config::ClusterMode::never;
  info_.is_persistent = config.persistence;
  info_.threads = threads;
}

runtime::Status NodeImpl::open_cluster() {
  const Config& config = start_.config;
  ClusterControlSettings settings = cluster_settings(config);
  settings.node = data_.identity().node;
  settings.epoch = data_.identity().epoch;
  settings.incarnation = data_.identity().starts;
  settings.cluster_key = data_.identity().cluster_key;
  settings.file = data_.path("members");
  settings.promise_file = data_.path("promises");
  settings.epochs = data_.identity().epochs();
  settings.has_been_member = data_.damaged_files().awaits_rejoin();
  settings.former_members = start_.former_members;
  settings.machine = runtime::host_name();
  settings.shards = static_cast<uint16_t>(shards_.size());
  for (auto& shard : shards_)
    settings.disk_waits.push_back(&shard->engine().scheduler().disk_waits());
  if (auto read = read_configured_users(settings); !read) return read;
  runtime::Connector& connector = tls_connector_ != nullptr ? *tls_connector_ : *loop_;
  auto control = ClusterControl::make(
      {*loop_, connector, *random_, data_.state_files(), workers_.sync_thread(), *this},
      std::move(settings));
  if (!control) return std::unexpected(control.error());
  cluster_ = std::move(*control);
  if (!redis::can_share_database_rules(*cluster_->view())) {
    if (auto known = redis::refuse_database_rules(configured_users_.users()); !known) return known;
    if (!start_.config.database_maxmemory.empty()) {
      return runtime::fail(
          "database-maxmemory needs all nodes to be upgraded, and hold-data-format to be off");
    }
  }
  // An edited value applies from the start, because the cluster's may keep the node from joining.
  configured_directives_.start(data_.identity().node, config);
  config_.postpone(cluster_->members(), configured_directives_.edits(cluster_->members()));
  config_.adopt_shared(cluster_->members());
  open_history();
  load_fence_ = std::make_unique<LoadFence>(*loop_, *cluster_, data_.identity().node);
  loop_->set_turn_end([this] { cluster_->end_turn(); });
  peer_acceptor_ = std::make_unique<PeerAcceptor>(
      *loop_, node_tls_,
      PeerAcceptor::Handlers{
          [this](runtime::AcceptedSocket socket) {
            auto stream = runtime::adopt(*loop_, std::move(socket), kPeerKeepAliveS);
            if (stream) cluster_->accept(std::move(*stream));
          },
          [this](const cluster::LaneRequest& lane, runtime::AcceptedSocket socket) {
            shards_[lane.index % shards_.size()]->accept_peer(lane.lane, std::move(socket),
                                                              kPeerKeepAliveS);
          }});
  return {};
}

void NodeImpl::open_history() {
  auto sample = [this](ClusterHistory::Sampled done) {
    redis::ShardEngine& engine = shards_[0]->engine();
    engine.loop().post([this, &engine, done = std::move(done)] {
      gather_node_stats(engine, redis::KeysOf::node, [this, done](const redis::NodeStats& stats) {
        loop_->post(std::bind_front(done, NodeSampler::totals_of(stats)));
      });
    });
  };
  history_ = std::make_unique<ClusterHistory>(
      ClusterHistory::Parts{
          *loop_, workers_.sync_thread(), data_.state_files(), *random_, *cluster_,
          std::move(sample),
          [this] { backup_feed_.update(*cluster_, history_->events(), *shards_[0]); }},
      data_.path("events"));
}

bool NodeImpl::has_too_many_tombstones() const {
  uint64_t bytes = 0;
  for (const auto& shard : shards_) bytes += shard->assembly().waiting_tombstone_bytes();
  return bytes > memory_.tombstone_bytes_max();
}

runtime::Status NodeImpl::read_configured_users(ClusterControlSettings& settings) {
  const Config& config = *config_.current();
  const auto lines = config.aclfile.empty() ? config.users : config_.read_users();
  if (!lines) return std::unexpected(lines.error());
  if (auto read = configured_users_.read(*lines, config); !read) return read;
  configured_users_.start(settings.node, config.requirepass);
  settings.users = configured_users_.users();
  settings.has_requirepass = !config.requirepass.empty();
  std::ranges::move(redis::plain_passwords(*lines), std::back_inserter(settings.passwords));
  config_.on_users_file([this](const std::string& changed) {
    if (!configured_users_.read(changed, *config_.current())) return;
    for (const std::string& password : redis::plain_passwords(changed)) {
      cluster_->note_password(password);
    }
    loop_->post([this] { record_configured_users(); });
  });
  config_.on_rewrite([this] {
    configured_users_.note_saved_password(requirepass());
    loop_->post([this] { record_configured_users(); });
    record_rewritten_directives();
  });
  return {};
}

// Otherwise the next start would take a file that ACL SAVE has written for a new one, and undo all
// later changes of the users.
void NodeImpl::record_configured_users() {
  const auto records = [this](const cluster::MemberList& members) {
    std::vector<cluster::Setting> settings = configured_users_.ended_imports(members);
    if (has_reconciled_users_)
      settings.append_range(configured_users_.records(members, requirepass()));
    return settings;
  };
  configured_users_.review(*cluster_->view()->users(), requirepass());
  if (records(cluster_->members()).empty()) return;
  cluster_->change_settings(records, [](const runtime::Status& status) {
    if (!status) spdlog::warn("{}", status.error().message);
  });
}

std::vector<cluster::Setting> NodeImpl::settings_on_catching_up(const cluster::MemberList& members,
                                                                bool may_override) {
  has_reconciled_users_ = true;
  auto settings = configured_users_.reconcile(members, requirepass(), may_override);
  std::ranges::move(reconcile_directives(members), std::back_inserter(settings));
  return settings;
}

// A CONFIG SET since the start is later than the configuration.
std::vector<cluster::Setting> NodeImpl::reconcile_directives(const cluster::MemberList& members) {
  has_reconciled_directives_ = true;
  cluster::SharedTexts edits = configured_directives_.edits(members);
  std::erase_if(edits, [this](const auto& edit) { return config_.was_set(edit.first); });
  for (const auto& [name, text] : edits) {
    runtime::log_event(runtime::EventKind::configuration, runtime::Severity::notice,
                       "'" + name + "' was edited, and replaces the value from CONFIG SET");
  }
  auto settings = text_settings(members, cluster::TextKind::directive, edits);
  std::ranges::move(configured_directives_.record(members), std::back_inserter(settings));
  loop_->post([this] {  // By then the member list has the settings.
    config_.end_postponing();
    config_.adopt_shared(cluster_->members());
  });
  return settings;
}

// Otherwise the next start would take the rewritten file for an edited one.
void NodeImpl::record_rewritten_directives() {
  configured_directives_.note_rewrite(*config_.current());
  if (!has_reconciled_directives_) return;
  cluster_->change_settings(
      [this](const cluster::MemberList& members) { return configured_directives_.record(members); },
      [](const runtime::Status& status) {
        if (!status) spdlog::warn("{}", status.error().message);
      });
}

void NodeImpl::catch_signals() {
  for (const int signal : {SIGTERM, SIGINT}) {
    auto caught = loop_->on_signal(signal, [this, signal] {
      spdlog::info("Received {}, stopping", signal == SIGTERM ? "SIGTERM" : "SIGINT");
      const bool again = std::exchange(signalled_, true);
      if (again || !running_ || !saves_at_end()) return checkpoint_and_stop();
      save_and_shutdown([this] { checkpoint_and_stop(); });
    });
    if (!caught) spdlog::warn("{}", caught.error().message);
  }
  for (const int ignored : {SIGPIPE, SIGHUP}) ::signal(ignored, SIG_IGN);
}

// From now on clients can connect, and get -LOADING.
runtime::Status NodeImpl::listen() {
  loading_.begin();
  for (auto& shard : shards_) {
    shard->engine().availability().begin_recovery();
    shard->assembly().set_cluster(std::make_shared<const redis::ClusterReplies>(cluster_->view()));
  }
  catch_signals();
  return clients_.listen(*config_.current());
}

runtime::Status NodeImpl::recover() {
  info_.startup_bytes = runtime::allocator_memory().allocated;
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
      workers_.cold_reader().read(
          std::move(keys), caller,
          [&](std::vector<storage::ColdResult> found) { rows = std::move(found); });
    });
    return rows;
  };
  storage::RecoveryTask task{data_.state_files(),
                             data_.path(),
                             data_.rows(),
                             fetch,
                             stores,
                             data_.identity().starts,
                             start_.config.repair_journal,
                             progress};
  task.run_loops = [this] { loading_.run_shards(); };
  task.window_bytes = memory_.recovery_window_bytes(task.window_bytes);
  task.has_replicas = cluster_->view()->may_discard_writes();
  auto report = storage::recover(task);
  if (!report) return std::unexpected(std::move(report.error()));
  recovery_ = std::move(*report);
  if (recovery_.undone_swap) {
    cluster::Setting databases = cluster::DatabaseMap().setting(cluster_->members());
    databases.value = *recovery_.undone_swap;
    cluster_->announce_all({databases});
  }
  if (start_.config.persistence) renew_mark(stores);
  note_losses(data_.identity(), data_.has_stopped_cleanly(), recovery_, task);
  if (sync_policy(*config_.current()) == storage::SyncPolicy::always) record_syncs_always(true);
  for (const std::string& line : recovery_.torn) spdlog::warn("{}", line);
  info_.recovered_keys = recovery_.keys;
  info_.recovery_ms = (clock_->monotonic_us() - began_us) / 1000;
  for (auto& shard : shards_) shard->engine().availability().end_recovery();
  holds_data_ = anything_written();
  if (recovery_.found_journal) watch_first_checkpoints();
  return {};
}

// On a full disk the loss is noted only in memory and in the journal.
void NodeImpl::renew_mark(std::span<storage::ShardStore* const> stores) {
  cluster::NodeIdentity& identity = data_.identity();
  const JournalMark::Proof proof = mark_.emplace(data_.path()).check(identity, recovery_.ends);
  const bool needs_proof = !data_.has_stopped_cleanly() && !identity.syncs_always &&
                           cluster_->view()->data_format() >= cluster::kConfigurationFormat;
  const bool is_unproven = needs_proof && proof == JournalMark::Proof::none;
  if (is_unproven) identity.unproven_start = identity.starts;
  if (proof == JournalMark::Proof::lost_writes) identity.power_loss_start = identity.starts;
  if (is_unproven || proof == JournalMark::Proof::lost_writes) {
    if (auto saved = actors_->save_now(); !saved) spdlog::error("{}", saved.error().message);
  }
  mark_->follow(identity, stores);
}

// A node that switches to `appendfsync always` while it runs still has unsynced writes, so only its
// next start records that.
void NodeImpl::record_syncs_always(bool syncs_always) {
  if (std::exchange(data_.identity().syncs_always, syncs_always) == syncs_always) return;
  if (auto saved = actors_->save_now(); !saved) spdlog::error("{}", saved.error().message);
}

// REQUIRES: the shards' threads do not run.
bool NodeImpl::anything_written() const {
  return std::ranges::any_of(shards_,
                             [](const auto& shard) { return shard->store().was_written(); });
}

// The journals of earlier incarnations are needed until every shard has checkpointed their content.
void NodeImpl::watch_first_checkpoints() {
  const runtime::Join checkpoints;
  for (auto& shard : shards_) {
    shard->store().checkpoint([this, ended = checkpoints.expect()] { loop_->post(ended); });
  }
  checkpoints.then([this] {
    workers_.sync_thread().post(
        [files = files_.get(), directory = data_.path(), incarnation = data_.identity().starts] {
          auto removed = storage::remove_journals(*files, directory, 0, incarnation);
          if (!removed) spdlog::warn("Old journals cannot be removed: {}", removed.error().message);
        });
  });
}

runtime::Status NodeImpl::listen_for_nodes() {
  const bool wanted = cluster_->members().size() > 1;
  return listeners_.open_for_nodes(start_.config, wanted, [this](int fd) { accept_node(fd); });
}

// ---- the cluster

void NodeImpl::view_changed(std::shared_ptr<const cluster::ClusterView> view) {
  config_.update_users(*view->users());
  configured_users_.review(*view->users(), requirepass());
  config_.adopt_shared(cluster_->members());
  actors_->expect(*view);
  update_heartbeat();
  history_->view_changed();
  auto replies = std::make_shared<const redis::ClusterReplies>(std::move(view));
  publish_proof();
  backup_feed_.update(*cluster_, history_->events(), *shards_[0]);
  for (auto& shard : shards_) shard->set_view(replies);
  loop_->post([this] {
    publish_own_settings();
    load_fence_->view_changed();
  });
}

// If the change is refused, it is retried with the next view.
void NodeImpl::publish_own_settings() {
  if (!running_) return;  // The node may have been removed without knowing it yet.
  const cluster::ClusterView* const view = cluster_->view().get();
  if (view == nullptr || view->self() == cluster::ClusterView::kNobody || publishing_settings_)
    return;
  cluster::SharedTexts inherited;
  if (!has_offered_directives_)
    inherited = config_.inheritable_changes(cluster_->members(), data_.identity().node);
  has_offered_directives_ = inherited.empty();
  redis::SettingsChange change =
      own_settings_change(*config_.current(), *view, cluster_->members(), std::move(inherited));
  if (!change) return;
  publishing_settings_ = true;
  cluster_->change_settings(change, [this](const runtime::Status& status) {
    publishing_settings_ = false;
    if (status) has_offered_directives_ = true;
  });
}

void NodeImpl::update_heartbeat() {
  if (cluster_->view()->alone()) return heartbeat_timer_.reset();
  if (heartbeat_timer_ != nullptr) return;
  constexpr uint64_t kBeatUs = cluster::PeerCalls::kSilenceUs / 4;
  heartbeat_timer_ =
      loop_->start_timer(0, kBeatUs, [this] { heartbeat_.beat(loop_->clock().monotonic_us()); });
}

void NodeImpl::publish_proof() {
  const cluster::PeerProof proof = cluster_->proof();
  if (proof == std::exchange(proof_, proof)) return;
  for (auto& shard : shards_) shard->set_proof(proof);
}

void NodeImpl::check_for_data(runtime::Task done) {
  if (holds_data_) return done();
  const uint64_t id = ++data_checks_begun_;
  data_checks_[id] = {shards_.size(), std::move(done)};
  for (auto& shard : shards_) {
    shard->loop().post([this, id, &shard = *shard] {
      loop_->post(
          [this, id, written = shard.store().was_written()] { shard_checked(id, written); });
    });
  }
}

void NodeImpl::shard_checked(uint64_t id, bool written) {
  holds_data_ = holds_data_ || written;
  const auto at = data_checks_.find(id);
  if (at == data_checks_.end() || --at->second.missing != 0) return;
  runtime::Task done = std::move(at->second.done);
  data_checks_.erase(at);
  done();
}

void NodeImpl::note_restore(runtime::Task synced) {
  const auto note = [](ShardThread& shard, auto done) {
    shard.engine().shard_cluster()->note_restore(done);
  };
  on_each_shard(*loop_, shards_, note).then(std::move(synced));
}

// Writes between the check for data and this call are merged like writes during a partition.
bool NodeImpl::adopt_cluster_key(uint64_t key, bool force) {
  if (holds_data_ && !force) return false;
  data_.identity().cluster_key = key;
  // The key must be on disk before anything that is sealed with it.
  if (auto saved = actors_->save_now(); !saved) spdlog::warn("{}", saved.error().message);
  for (auto& shard : shards_) {
    shard->loop().post([&engine = shard->engine(), key] { engine.set_cluster_key(key); });
  }
  return true;
}

// ---- running

void NodeImpl::loaded() {
  dumps_.forget_changes();
  loading_.end();
  spdlog::info("Ready to accept connections");
  runtime::notify_systemd("READY=1");
}

void NodeImpl::publish_master_link(bool linked) {
  const auto& view = cluster_->view();
  if (view == nullptr || !view->followed() || view->followed()->linked == linked) return;
  cluster_->change_settings(
      [linked](const auto& members) {
        return cluster::ReplicatedMaster::link_setting(members, linked);
      },
      [](const runtime::Status&) {});
}

bool NodeImpl::run() {
  running_ = true;
  shards_running_ = shards_.size();
  cluster_->start();
  for (auto& shard : shards_) shard->run();
  limits_.start(*loop_, [this] {
    if (!stopping_) apply(*config_.current());
  });
  log_banner(info_, *config_.current(),
             {data_.identity().epoch, recovery_.records, cluster_->proof().open()});
  report_start(info_, data_.identity().starts, data_.has_stopped_cleanly());
  dump_load_ != nullptr ? load_found_dump() : loaded();
  loop_->run();
  for (auto& shard : shards_) shard->join();
  io_threads_.stop();
  history_->close();
  // If a write after a shard's last sync were lost, a clean start would issue its dots again.
  if (clean_) {
    dumps_.record_stop();
    data_.identity().clean = true;
    auto saved = actors_->save_now();
    if (!saved) spdlog::warn("{}", saved.error().message);
    clean_ = saved.has_value();
    if (clean_ && mark_) mark_->remove();
  }
  remove_runtime_files();
  if (next_start_) return clean_;
  spdlog::info(clean_ ? "Stopped cleanly, bye bye..." : "Stopped, but not cleanly");
  return clean_;
}

void NodeImpl::remove_runtime_files() {
  for (const std::string& file : {start_.config.pidfile, start_.config.unixsocket}) {
    if (!file.empty() && !files_->remove(file)) spdlog::debug("'{}' stays", file);
  }
}

void NodeImpl::accept_node(int descriptor) {
  const bool open = cluster_->proof().open();
  if (may_connect_node(*config_.current(), descriptor, open))
    return peer_acceptor_->take(descriptor);
  constexpr const char* kReason =
      "Protected mode: nodes of other machines are refused while there is neither a password nor a "
      "cluster-secret";
  if (log_limiter_.should_log(kReason)) spdlog::warn(kReason);
  runtime::refuse_socket(descriptor, {});
}

void NodeImpl::apply(const Config& config) {
  set_log_level(config.loglevel);
  redis::hide_user_data_from_log(config.hide_user_data_from_log);
  loop_->set_socket_options(config.sockets);
  clients_.set_max_clients(config.maxclients);
  limits_.read(config);
  memory_.apply(config);
  dumps_.apply(config);
  if (sync_policy(config) != storage::SyncPolicy::always) record_syncs_always(false);
  const unsigned io_count = io_threads(config, info_.threads, limits_.cores());
  for (const auto workers = io_threads_.workers(io_count); auto& shard : shards_) {
    shard->apply(config, {workers, config.io_threads_always_active, info_.threads});
  }
  loop_->post([this] {  // By then `config` is the current configuration.
    cluster_->update_peer_credentials();
    publish_proof();
    publish_own_settings();
    record_configured_users();
  });
}

}  // namespace quorate::server
