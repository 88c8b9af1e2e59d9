#include <algorithm>
#include <cstdlib>
#include <spdlog/spdlog.h>
#include <utility>

#include "quorate/cluster/tls_port.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/session/session_table.h"
#include "quorate/runtime/process.h"
#include "quorate/server/process/log.h"
#include "quorate/storage/store/cache_budget.h"

#include "server/config/access.h"
#include "server/node/node_impl.h"
#include "server/node/settings_of.h"

namespace quorate::server {
namespace {

constexpr uint64_t kSaveCheckUs = 1'000'000;
// Fresh pages are expensive, so freed ones are kept as long as in Redis. A cache must stay close to
// `maxmemory`, and in ten seconds the buffers of a busy node leave 20 MiB behind.
constexpr int64_t kFreedPagesMs = 10'000, kFreedPagesOfCacheMs = 1'000;
constexpr std::string_view kCopyFile = "replica.rdb";
constexpr const char* kKeysAreMissing = "a load is under way or was interrupted";

}  // namespace

void NodeImpl::load_found_dump() {
  dump_load_->start(shards_, next_client_++, [this](runtime::Status status) {
    if (stopping_) return;
    if (status) return loaded();
    spdlog::critical("{}", status.error().message);
    clean_ = false;
    stop();
  });
}

void NodeImpl::load_dump(const std::string& name,
                         std::move_only_function<void(runtime::Status)> ended) {
  if (loading().began_ms != 0) return ended(runtime::fail("Keys are being loaded already"));
  if (dump().began_ms != 0) return ended(runtime::fail("Background save already in progress"));
  loading_.begin();
  dump_load_ = std::make_unique<DumpLoad>(*loop_, loading_, *load_fence_, *files_, directory_);
  const bool alone = cluster_->members().size() == 1;
  dump_load_->replace(name, shards_, next_client_++, alone,
                      [this, ended = std::move(ended)](runtime::Status status) mutable {
                        if (!status) spdlog::error("{}", status.error().message);
                        loading_.end();
                        ended(std::move(status));
                      });
}

bool NodeImpl::save_dump(std::move_only_function<void(runtime::Status)> ended) {
  if (dump().began_ms != 0 || stopping_) return false;
  if (keys_are_missing()) {
    spdlog::warn("The keys are not saved: {}", kKeysAreMissing);
    ended(runtime::fail(kKeysAreMissing));
    return true;
  }
  save_tried_ms_ = clock_->wall_ms();
  dump_save_.start(*shards_[0], next_client_++, changes(), directory_,
                   config_.current()->dbfilename, redis::DumpFor::tool,
                   [this, ended = std::move(ended)](runtime::Status status) mutable {
                     ended(std::move(status));
                     for (runtime::Task& task : std::exchange(after_save_, {})) task();
                   });
  return true;
}

void NodeImpl::make_dump(redis::DumpFor whom, DumpMade made) {
  if (stopping_) return made(runtime::fail("the node is stopping"));
  if (keys_are_missing()) return made(runtime::fail(kKeysAreMissing));
  if (copy_save_.stats(0).began_ms != 0) {  // it may lack what the client has written
    copies_wanted_.emplace_back(
        [this, whom, made = std::move(made)]() mutable { make_dump(whom, std::move(made)); });
    return;
  }
  copy_save_.start(*shards_[0], next_client_++, 0, directory_, std::string(kCopyFile), whom,
                   [this, made = std::move(made)](const runtime::Status& status) mutable {
                     made(status ? take_copy() : std::unexpected(status.error()));
                     if (copies_wanted_.empty()) return;
                     runtime::Task next = std::move(copies_wanted_.front());
                     copies_wanted_.pop_front();
                     next();
                   });
}

// Its room is free again when the last reader has closed it.
runtime::Result<std::shared_ptr<runtime::File>> NodeImpl::take_copy() {
  const std::string name = path(std::string(kCopyFile));
  auto copy = files_->open(name, runtime::OpenMode::read_only);
  if (const auto removed = files_->remove(name); !removed) return std::unexpected(removed.error());
  return copy;
}

uint64_t NodeImpl::changes() const {
  uint64_t all = 0;
  for (const auto& shard : shards_) all += shard->store().changes();
  return all;
}

// As Redis's serverCron does.
void NodeImpl::save_if_due() {
  constexpr uint64_t kRetryMs = 5000;
  const redis::DumpStats last = dump();
  const uint64_t now_ms = clock_->wall_ms();
  const bool failed = last.failed && now_ms < save_tried_ms_ + kRetryMs;
  if (last.began_ms != 0 || failed || keys_are_missing()) return;
  const uint64_t since_ms = now_ms - std::max(last.saved_ms, info_.started_ms);
  for (const SavePoint& point : config_.current()->save) {
    if (last.changes < point.changes || since_ms < point.after_s * 1000ull) continue;
    spdlog::info("{} changes in {} seconds. Saving...", point.changes, point.after_s);
    save_dump([](const runtime::Status&) {});
    return;
  }
}

// In a cluster the others have the keys, and go on with them.
bool NodeImpl::saves_at_end() const {
  return !config_.current()->save.empty() && cluster_->members().size() == 1;
}

// A client that writes from now on is not answered: the file has all that was.
void NodeImpl::save_and_shutdown(std::move_only_function<void()> refused) {
  if (keys_are_missing()) return stop();  // a file with some keys would replace that with all
  if (dump().began_ms != 0) {
    after_save_.emplace_back(
        [this, refused = std::move(refused)]() mutable { save_and_shutdown(std::move(refused)); });
    return;
  }
  const auto pause_writes = [this](uint64_t until_ms) {
    for (auto& shard : shards_) {
      shard->loop().post([&engine = shard->engine(), until_ms] {
        until_ms == 0 ? engine.sessions().pause().end()
                      : engine.sessions().pause().begin(until_ms, true);
      });
    }
  };
  constexpr uint64_t kDayMs = 86'400'000;
  pause_writes(clock_->wall_ms() + kDayMs);
  save_dump(
      [this, pause_writes, refused = std::move(refused)](const runtime::Status& saved) mutable {
        if (saved) return stop();
        pause_writes(0);
        refused();
      });
}

void NodeImpl::view_changed(std::shared_ptr<const cluster::ClusterView> view) {
  config_.note_users(*view->users());
  actors_->expect(*view);
  auto replies = std::make_shared<const redis::ClusterReplies>(std::move(view));
  tell_proof();
  for (auto& shard : shards_) shard->set_view(replies);
  loop_->post([this] {
    tell_tls_port();
    load_fence_->view_changed();
  });
}

// What is not accepted yet is tried again with the next view.
void NodeImpl::tell_tls_port() {
  if (!running_) return;  // the node may have been removed, and does not know it yet
  const cluster::ClusterView* const view = cluster_->view().get();
  const uint16_t port = announced_tls_port(*config_.current());
  if (view == nullptr || view->self() == cluster::ClusterView::kNobody || tells_tls_port_) return;
  if (view->member(view->self()).tls_port == port) return;
  tells_tls_port_ = true;
  cluster_->change_settings(
      [self = identity_.node, port](const cluster::MemberList& members) {
        return cluster::tls_port_settings(members, self, port);
      },
      [this](const runtime::Status&) { tells_tls_port_ = false; });
}

void NodeImpl::tell_proof() {
  const cluster::PeerProof proof = cluster_->proof();
  if (proof == std::exchange(proof_, proof)) return;
  for (auto& shard : shards_) shard->set_proof(proof);
}

void NodeImpl::look_for_data(runtime::Task done) {
  if (holds_data_) return done();
  const uint64_t id = ++looks_begun_;
  looks_[id] = {shards_.size(), std::move(done)};
  for (auto& shard : shards_) {
    shard->loop().post([this, id, &shard = *shard] {
      loop_->post([this, id, written = shard.was_written()] { shard_looked(id, written); });
    });
  }
}

void NodeImpl::shard_looked(uint64_t id, bool written) {
  holds_data_ = holds_data_ || written;
  const auto at = looks_.find(id);
  if (at == looks_.end() || --at->second.missing != 0) return;
  runtime::Task done = std::move(at->second.done);
  looks_.erase(at);
  done();
}

// What is written between the look and now is merged like all that a cluster wrote apart.
bool NodeImpl::adopt_cluster_key(uint64_t key, bool anybodys) {
  if (holds_data_ && !anybodys) return false;
  identity_.cluster_key = key;
  // Nothing that is stored under it may be there before.
  if (auto saved = actors_->save_now(); !saved) spdlog::warn("{}", saved.error().message);
  for (auto& shard : shards_) {
    shard->loop().post([&engine = shard->engine(), key] { engine.set_cluster_key(key); });
  }
  return true;
}

void NodeImpl::show_banner() const {
  spdlog::info("Quorate {} (answers as Redis {}), pid {}, node {} epoch {}", start_.version,
               kRedisVersion, info_.process_id, info_.node_id.substr(0, 12), identity_.epoch);
  spdlog::info("Data in '{}', {} shard thread{}", directory_, info_.threads,
               info_.threads == 1 ? "" : "s");
  spdlog::info("Recovered {} keys in {} ms ({} journal records)", info_.recovered_keys,
               info_.recovery_ms, recovery_.records);
  const Config& config = *config_.current();
  if (config.port != 0) spdlog::info("Listening on port {}", config.port);
  if (config.tls_port != 0) spdlog::info("Listening on port {} with TLS", config.tls_port);
  if (cluster_->proof().open() && is_open_to_others(config)) {
    spdlog::warn(
        "Whoever reaches port {} from another machine can join as a node and read all keys: set "
        "requirepass or cluster-secret",
        peer_port(config));
  }
}

void NodeImpl::loaded() {
  dump_save_.forget_changes(changes());
  loading_.end();
  follow_configured();
  spdlog::info("Ready to accept connections");
  runtime::tell_supervisor("READY=1");
}

void NodeImpl::tell_link(bool linked) {
  const auto& view = cluster_->view();
  if (view == nullptr || !view->followed() || view->followed()->linked == linked) return;
  cluster_->change_settings(
      [linked](const auto& members) {
        return cluster::FollowedMaster::link_setting(members, linked);
      },
      [](const runtime::Status&) {});
}

void NodeImpl::follow_configured() {
  const std::string& wanted = start_.config.replicaof;
  const size_t space = wanted.find(' ');
  if (space == std::string::npos) return;
  const std::string host = wanted.substr(0, space);
  const auto port = static_cast<uint16_t>(std::stoul(wanted.substr(space + 1)));
  const auto& followed = cluster_->view()->followed();
  if (followed && followed->host == host && followed->port == port) return;
  if (holds_data_ || dump_load_ != nullptr || cluster_->members().size() > 1) {
    return spdlog::warn(
        "'replicaof {}' is not followed: there are keys that did not come from there. To have them "
        "replaced: redis-cli REPLICAOF {}",
        wanted, wanted);
  }
  cluster_->change_settings(
      [host, port](const cluster::MemberList& members) {
        return std::vector{cluster::FollowedMaster::setting(members, host, port)};
      },
      [](const runtime::Status& status) {
        if (!status) spdlog::warn("'replicaof' is not followed: {}", status.error().message);
      });
}

bool NodeImpl::run() {
  running_ = true;
  shards_running_ = shards_.size();
  cluster_->start();
  for (auto& shard : shards_) shard->run();
  show_banner();
  dump_load_ != nullptr ? load_found_dump() : loaded();
  loop_->run();
  for (auto& shard : shards_) {
    shard->join();
    // Its dots would be issued again, were anything lost that came after the shard's last sync.
    clean_ = clean_ && shard->durable();
  }
  if (clean_) {
    identity_.clean = true;
    auto saved = actors_->save_now();
    if (!saved) spdlog::warn("{}", saved.error().message);
    clean_ = saved.has_value();
  }
  remove_traces();
  spdlog::info(clean_ ? "Stopped cleanly, bye bye..." : "Stopped, but not cleanly");
  return clean_;
}

void NodeImpl::remove_traces() {
  for (const std::string& file : {start_.config.pidfile, start_.config.unixsocket}) {
    if (!file.empty() && !files_->remove(file)) spdlog::debug("'{}' stays", file);
  }
}

bool NodeImpl::admit(int descriptor, bool by_tls) {
  received_.fetch_add(1, std::memory_order_relaxed);
  if (const auto refusal = refusal_of_client(*config_.current(), connected_, descriptor)) {
    rejected_.fetch_add(1, std::memory_order_relaxed);
    runtime::refuse_socket(descriptor, by_tls ? std::string_view() : *refusal);
    return false;
  }
  connected_.fetch_add(1, std::memory_order_relaxed);
  return true;
}

void NodeImpl::accept(int descriptor) {
  if (admit(descriptor, false)) open_session({descriptor, nullptr});
}

const runtime::TlsContext& NodeImpl::tls_context() {
  return tls_files_->context([](const runtime::Error& error) {
    spdlog::warn("New TLS files cannot be used, the old ones stay: {}", error.message);
  });
}

// Health checks come in plain text also where all else needs TLS.
void NodeImpl::accept_http(int descriptor) {
  if (is_scarce(*config_.current(), descriptor)) return runtime::refuse_socket(descriptor, {});
  const redis::HttpSite::Guards guards{tls_files_.has_value(), config_.current()->protected_mode,
                                       runtime::is_local_socket(descriptor)};
  if (!tls_files_) return shards_[0]->accept_http({descriptor, nullptr}, guards);
  tls_acceptor_->take_any(descriptor, tls_context(), TlsAcceptor::Counted::no,
                          [this, guards](runtime::Result<runtime::AcceptedSocket> socket) {
                            if (socket) shards_[0]->accept_http(std::move(*socket), guards);
                          });
}

void NodeImpl::accept_tls(int descriptor, bool or_plain) {
  if (!admit(descriptor, !or_plain)) return;
  auto open = [this](runtime::Result<runtime::AcceptedSocket> socket) {
    if (!socket) {
      spdlog::debug("Error accepting a client connection: {}", socket.error().message);
      return connection_closed();
    }
    loop_->post([this, socket = std::move(*socket)]() mutable { open_session(std::move(socket)); });
  };
  if (!or_plain) return tls_acceptor_->take(descriptor, tls_context(), open);
  tls_acceptor_->take_any(descriptor, tls_context(), TlsAcceptor::Counted::yes, open);
}

void NodeImpl::open_session(runtime::AcceptedSocket socket) {
  shards_[next_shard_]->open_session(std::move(socket), config_.current()->tcp_keepalive_s,
                                     next_client_++);
  next_shard_ = (next_shard_ + 1) % shards_.size();
}

runtime::Status NodeImpl::prepare_tls(const Config& config) {
  std::optional<runtime::TlsFiles> files;
  if (config.tls_port != 0) {
    auto found = runtime::TlsFiles::open(config.tls);
    if (!found) return std::unexpected(found.error());
    files = std::move(*found);
    if (tls_acceptor_ == nullptr) tls_acceptor_ = std::make_unique<TlsAcceptor>();
  }
  auto open = listeners_.open_for_tls(config, [this](int socket) { accept_tls(socket); });
  if (open) tls_files_ = std::move(files);
  return open;
}

void NodeImpl::accept_node(int descriptor) {
  const bool open = cluster_->proof().open();
  if (may_connect_node(*config_.current(), descriptor, open)) return acceptor_->take(descriptor);
  constexpr const char* kReason =
      "Protected mode: nodes of other machines are refused while there is neither a password nor a "
      "cluster-secret";
  if (log_limiter_.is_news(kReason)) spdlog::warn(kReason);
  runtime::refuse_socket(descriptor, {});
}

void NodeImpl::apply(const Config& config) {
  set_log_level(config.loglevel);
  max_clients_ = config.maxclients;
  memory_limit_ = config.maxmemory_bytes;
  policy_ = config.maxmemory_policy;
  const bool is_cache = storage::is_cache(store_settings(config, 1));
  runtime::keep_freed_pages_for(is_cache ? kFreedPagesOfCacheMs : kFreedPagesMs);
  if (config.save.empty()) {
    save_points_ = nullptr;
  } else if (save_points_ == nullptr) {
    save_points_ = loop_->start_timer(kSaveCheckUs, kSaveCheckUs, [this] { save_if_due(); });
  }
  for (auto& shard : shards_) shard->apply(config, static_cast<unsigned>(shards_.size()));
  loop_->post([this] {  // by then the configuration is the current one
    cluster_->note_proofs();
    tell_proof();
    tell_tls_port();
  });
}

redis::MemoryStats NodeImpl::memory() const {
  const auto memory = runtime::process_memory();
  uint64_t peak = memory_peak_.load();
  while (peak < memory.allocated && !memory_peak_.compare_exchange_weak(peak, memory.allocated)) {
  }
  return {memory.allocated, memory.resident,      std::max(peak, memory.allocated), memory.active,
          memory.mapped,    memory_limit_.load(), policy_name(policy_.load())};
}

void NodeImpl::left() {
  const auto marked = runtime::replace_file(*files_, path(kLeftFile), info_.node_id + "\n");
  if (!marked) spdlog::warn("{}", marked.error().message);
  stop();
}

void NodeImpl::shutdown() {
  spdlog::info("User requested shutdown...");
  stop();
}

void NodeImpl::stop() {
  if (!running_) {
    spdlog::info("Stopped while it recovered: the next start begins anew");
    remove_traces();
    std::_Exit(EXIT_SUCCESS);
  }
  if (std::exchange(leaving_, true) || cluster_->members().size() == 1) return stop_now();
  listeners_.close_for_clients();
  drain_.start(shards_, [this] { stop_now(); });
}

void NodeImpl::stop_now() {
  if (std::exchange(stopping_, true)) return;
  if (dump_load_ != nullptr) dump_load_->leave();
  drain_.end();
  listeners_.close();
  acceptor_.reset();
  looks_.clear();
  drain_.finish(shards_, [this] {
    for (auto& shard : shards_) {
      shard->stop([this](bool clean) { loop_->post([this, clean] { shard_stopped(clean); }); });
    }
  });
}

void NodeImpl::shard_stopped(bool clean) {
  clean_ = clean_ && clean;
  if (--shards_running_ != 0) return;
  if (cluster_->members().size() == 1) return loop_->stop();
  // All is answered. Others need not find out by themselves that nothing more will be.
  constexpr uint64_t kLastWordsUs = 10'000;
  cluster_->step_down();
  last_words_ = loop_->start_timer(kLastWordsUs, 0, [this] { loop_->stop(); });
}

}  // namespace quorate::server
