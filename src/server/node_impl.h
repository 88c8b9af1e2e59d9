// NodeImpl implements Node. It starts and stops the parts of a node in order, passes views and
// settings from the control thread to the shards, and is the ServerControl through which commands
// reach the process. Thread: the control thread, except where ServerControl allows any thread.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "quorate/cluster/node_identity.h"
#include "quorate/config/access.h"
#include "quorate/config/configured_directives.h"
#include "quorate/events/cluster_history.h"
#include "quorate/membership/cluster_control.h"
#include "quorate/membership/load_fence.h"
#include "quorate/membership/peer_acceptor.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/runtime/async.h"
#include "quorate/runtime/log_limiter.h"
#include "quorate/runtime/process.h"
#include "quorate/server/node.h"
#include "quorate/storage/store/recovery/recovery.h"

#include "server/backup_feed.h"
#include "server/client_acceptor.h"
#include "server/configured_users.h"
#include "server/data_directory.h"
#include "server/drain.h"
#include "server/dump_load.h"
#include "server/dump_scheduler.h"
#include "server/io_threads.h"
#include "server/journal_mark.h"
#include "server/limit_watch.h"
#include "server/listeners.h"
#include "server/loading.h"
#include "server/node_memory.h"
#include "server/settings_of.h"
#include "server/shard_thread.h"
#include "server/storage_threads.h"
#include "server/takeover.h"

namespace quorate::server {

class NodeImpl final : public Node, public redis::ServerControl, private ClusterHost {
 public:
  explicit NodeImpl(Start start)
      : start_(std::move(start)),
        clock_(runtime::make_system_clock()),
        random_(runtime::make_system_random()),
        files_(runtime::make_posix_file_system()),
        data_(*files_, *clock_, start_.config),
        takeover_(*files_, *clock_, start_.config, start_.dump_origin),
        loop_(runtime::UvLoop::make()),
        config_(start_.config, *files_, start_.config_file, [this](const auto& to) { apply(*to); }),
        log_limiter_(*loop_),
        listeners_(*loop_) {
    redis::register_all_commands(commands_);
    for (const auto& [name, other] : start_.config.renamed_commands) commands_.rename(name, other);
  }

  ~NodeImpl() override {
    listeners_.close();
    peer_acceptor_.reset();
    clients_.stop_handshakes();
    for (auto& shard : shards_) shard->loop().stop();
    for (auto& shard : shards_) shard->join();
    // The workers may still post to the shards, and what the shards own may use the workers. So all
    // threads end before anything is destroyed.
    io_threads_.stop();
    workers_.stop();
    shards_.clear();
  }

  runtime::Status open();
  bool run() override;
  const std::optional<Start>& next_start() const override { return next_start_; }
  void request_stop() override {
    loop_->post([this] { stop(); });
  }

  // redis::ServerControl
  runtime::Executor& executor() override { return *loop_; }
  redis::Settings& settings() override { return config_; }
  redis::ClusterAdmin& cluster() override { return *cluster_; }
  const redis::ServerInfo& info() const override { return info_; }
  redis::MemoryStats memory() const override { return memory_.stats(); }
  redis::CpuStats cpu() const override {
    const auto cpu = runtime::process_cpu();
    return {cpu.system_s, cpu.user_s, limits_.cores()};
  }
  redis::ConnectionStats connections() const override { return clients_.stats(); }
  redis::CredentialStats credentials() const override { return configured_users_.stats(); }
  void shutdown() override;
  redis::LoadingStats loading() const override { return loading_.stats(); }
  redis::DumpStats dump() const override { return dumps_.stats(); }
  bool saves_at_end() const override;
  void save_and_shutdown(std::move_only_function<void()> refused) override;
  bool save_dump(std::move_only_function<void(runtime::Status)> ended) override {
    return dumps_.save(std::move(ended));
  }
  bool save_in_background(std::move_only_function<void(runtime::Status)> begun) override {
    return dumps_.save_in_background(std::move(begun));
  }
  void make_dump(redis::DumpFor purpose, DumpMade made) override {
    dumps_.make_copy(purpose, std::move(made));
  }
  void load_dump(const std::vector<std::string>& names,
                 std::move_only_function<void(runtime::Status)> ended) override;
  runtime::Status upload_dump(uint64_t id, uint64_t offset, const std::string& bytes) override;
  std::vector<runtime::Event> events(size_t count) const override {
    return history_->events().newest(count);
  }
  const redis::SampleHistory& samples() const override { return history_->samples(); }
  void connection_closed() override {
    clients_.count_closed();
    drain_.connection_closed();
  }

  // ClusterHost
  void check_for_data(runtime::Task done) override;
  bool holds_data() override { return holds_data_; }
  bool adopt_cluster_key(uint64_t key, bool force) override;
  void note_restore(runtime::Task synced) override;
  void view_changed(std::shared_ptr<const cluster::ClusterView> view) override;
  void history_received(const object::NodeId& from, std::string_view message) override {
    history_->receive(from, message);
  }
  void left() override;
  void start_over() override;
  bool is_short_of_memory() const override { return memory_.is_short(); }
  bool has_too_many_tombstones() const override;
  std::string requirepass() const override { return config_.current()->requirepass; }
  bool admits_only_certificates() const override {
    return server::admits_only_certificates(*config_.current());
  }
  std::vector<cluster::Setting> settings_on_serving(const cluster::MemberList& members,
                                                    bool is_new) override;
  std::vector<cluster::Setting> settings_on_catching_up(const cluster::MemberList& members,
                                                        bool may_override) override;

 private:
  // Passes the credentials for peer connections to the shards, if they have changed.
  void publish_proof();
  // Announces this node's TLS port, host name and candidacy to all nodes, if they have changed.
  void publish_own_settings();
  void record_syncs_always(bool syncs_always);
  void renew_mark(std::span<storage::ShardStore* const> stores);
  // Runs the heartbeat while the node has peers.
  void update_heartbeat();
  runtime::Status open_directory();
  runtime::Status open_shards();
  void fill_info(unsigned threads);
  runtime::Status open_cluster();
  void open_history();
  runtime::Status listen();
  runtime::Status recover();
  runtime::Status find_dump();
  runtime::Status check_for_newer_files();
  std::unique_ptr<DumpLoad> make_dump_load();
  runtime::Status listen_for_nodes();
  void load_found_dump();
  void follow_configured_master();
  // Whether the node writes the files that it has taken over when it stops.
  bool hands_files_back() const;
  void save_and_stop(Takeover::Targets targets, std::move_only_function<void()> refused);
  // Whether a load on any node is under way or was interrupted.
  bool keys_are_missing() const { return loading().began_ms != 0 || cluster_->view()->load(); }
  bool anything_written() const;
  void shard_checked(uint64_t id, bool written);
  void watch_first_checkpoints();
  void catch_signals();
  void loaded();
  runtime::Status read_configured_users(ClusterControlSettings& settings);
  // Lets the cluster remember the users and the password that this node would start with now.
  void record_configured_users();
  // Returns the settings by which the node's edited directives replace those of the cluster.
  std::vector<cluster::Setting> reconcile_directives(const cluster::MemberList& members);
  void record_rewritten_directives();
  // Announces to all nodes whether the link to the master is up.
  void publish_master_link(bool linked);
  runtime::Status prepare_node_tls();
  void accept_node(int descriptor);
  void apply(const Config& config);
  // Drains the clients that can move to other nodes, then stops. A second call stops at once.
  void checkpoint_and_stop();
  void stop();
  void stop_now();
  void shard_stopped(bool clean);
  void remove_runtime_files();

  Start start_;
  std::optional<Start> next_start_;
  std::unique_ptr<runtime::Clock> clock_;
  std::unique_ptr<runtime::Random> random_;
  std::unique_ptr<runtime::FileSystem> files_;
  DataDirectory data_;
  std::optional<JournalMark> mark_;  // Only a persistent node has one.
  Takeover takeover_;
  std::unique_ptr<runtime::UvLoop> loop_;
  redis::CommandTable commands_;
  ConfigStore config_;
  ConfiguredUsers configured_users_{commands_};
  ConfiguredDirectives configured_directives_;
  bool has_reconciled_users_ = false, has_reconciled_directives_ = false;
  runtime::LogLimiter log_limiter_;
  std::shared_ptr<NodeTls> node_tls_;                  // null if peers use plain text
  std::unique_ptr<runtime::Connector> tls_connector_;  // to peers; null without TLS
  std::unique_ptr<ClusterControl> cluster_;
  std::unique_ptr<ClusterHistory> history_;
  BackupFeed backup_feed_;
  std::unique_ptr<LoadFence> load_fence_;
  redis::ServerInfo info_;
  StorageThreads workers_;
  IoThreads io_threads_;
  std::unique_ptr<ActorRegistry> actors_;
  runtime::Heartbeat heartbeat_{cluster::PeerCalls::kSilenceUs};
  std::unique_ptr<runtime::Timer> heartbeat_timer_;
  ShardThreads shards_;
  Listeners listeners_;
  ClientAcceptor clients_{*loop_, *random_, config_, listeners_, shards_, *this};
  std::unique_ptr<PeerAcceptor> peer_acceptor_;
  cluster::PeerProof proof_;             // as the shards last got it
  bool has_offered_directives_ = false;  // ConfigStore::inheritable_changes() are published.
  bool publishing_settings_ = false;     // the announcement is under way
  struct DataCheck {                     // a check of all shards for data
    size_t missing = 0;
    runtime::Task done;
  };
  std::map<uint64_t, DataCheck> data_checks_;
  uint64_t data_checks_begun_ = 0;
  bool holds_data_ = false;
  bool holds_only_loaded_keys_ = false;  // at the start
  Loading loading_{*loop_, shards_};
  std::unique_ptr<DumpLoad> dump_load_;  // null if there is nothing to load
  DumpScheduler dumps_{{*loop_, *clock_, *files_, config_, info_, shards_, cluster_, clients_,
                        takeover_, data_.path(), [this] { return keys_are_missing(); }}};
  std::unique_ptr<runtime::Timer> step_down_timer_;  // delays the end of the loop
  storage::RecoveryReport recovery_;
  size_t shards_running_ = 0;
  bool running_ = false, signalled_ = false, leaving_ = false, stopping_ = false, clean_ = true;
  runtime::Async<void> final_checkpoint_;
  Drain drain_{*loop_, clients_.connected()};
  NodeMemory memory_;
  LimitWatch limits_;
};

}  // namespace quorate::server
