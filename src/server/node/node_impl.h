// The node's implementation: node_start.cc opens it, node.cc runs it.
//
// Thread: control, but for what ServerControl allows from any.
#pragma once

#include <atomic>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "quorate/cluster/node_identity.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/runtime/process.h"
#include "quorate/server/membership/cluster_control.h"
#include "quorate/server/node/node.h"
#include "quorate/storage/store/recovery.h"

#include "server/membership/load_fence.h"
#include "server/membership/peer_acceptor.h"
#include "server/node/drain.h"
#include "server/node/dump_load.h"
#include "server/node/dump_save.h"
#include "server/node/listeners.h"
#include "server/node/loading.h"
#include "server/node/shard_thread.h"
#include "server/node/tls_acceptor.h"
#include "server/process/log_limiter.h"

namespace quorate::server {

inline constexpr const char* kRedisVersion = "7.4.0";
// In the directory of a node that has ended by DYN.LEAVE: other nodes have all that is there.
inline constexpr const char* kLeftFile = "left";

class NodeImpl final : public Node, public redis::ServerControl, private ClusterHost {
 public:
  explicit NodeImpl(Start start)
      : start_(std::move(start)),
        clock_(runtime::make_system_clock()),
        random_(runtime::make_system_random()),
        files_(runtime::make_posix_file_system()),
        loop_(runtime::UvLoop::make()),
        config_(start_.config, *files_, start_.config_file, [this](const auto& to) { apply(*to); }),
        log_limiter_(*loop_),
        listeners_(*loop_) {
    redis::register_all_commands(commands_);
    for (const auto& [name, other] : start_.config.renamed_commands) commands_.rename(name, other);
  }

  ~NodeImpl() override {
    listeners_.close();
    acceptor_.reset();
    tls_acceptor_.reset();
    for (auto& shard : shards_) shard->loop().stop();
    for (auto& shard : shards_) shard->join();
    // What the workers still do may post to shards; what shards hold may use the workers: threads
    // end first.
    cold_pool_.clear();
    if (compressor_ != nullptr) compressor_->stop();
    compress_thread_.reset();
    checkpoint_thread_.reset();
    sync_thread_.reset();
    shards_.clear();
  }

  runtime::Status open();
  bool run() override;

  // redis::ServerControl
  runtime::Executor& executor() override { return *loop_; }
  redis::Settings& settings() override { return config_; }
  redis::ClusterAdmin& cluster() override { return *cluster_; }
  const redis::ServerInfo& info() const override { return info_; }
  redis::MemoryStats memory() const override;
  redis::CpuStats cpu() const override {
    const auto cpu = runtime::process_cpu();
    return {cpu.system_s, cpu.user_s};
  }
  redis::ConnectionStats connections() const override {
    return {connected_.load(), received_.load(), rejected_.load(), max_clients_.load()};
  }
  void shutdown() override;
  redis::LoadingStats loading() const override { return loading_.stats(); }
  redis::DumpStats dump() const override { return dump_save_.stats(changes()); }
  bool saves_at_end() const override;
  void save_and_shutdown(std::move_only_function<void()> refused) override;
  bool save_dump(std::move_only_function<void(runtime::Status)> ended) override;
  void make_dump(redis::DumpFor whom, DumpMade made) override;
  void load_dump(const std::string& name,
                 std::move_only_function<void(runtime::Status)> ended) override;
  void connection_closed() override {
    connected_.fetch_sub(1, std::memory_order_relaxed);
    drain_.connection_closed();
  }

  // ClusterHost
  void look_for_data(runtime::Task done) override;
  bool holds_data() override { return holds_data_; }
  bool adopt_cluster_key(uint64_t key, bool anybodys) override;
  void view_changed(std::shared_ptr<const cluster::ClusterView> view) override;
  void left() override;
  std::string requirepass() const override { return config_.current()->requirepass; }

 private:
  std::string path(const std::string& name) const { return directory_ + "/" + name; }
  // To the shards, if it has changed.
  void tell_proof();
  // To all nodes.
  void tell_tls_port();
  runtime::Status open_directory();
  runtime::Status open_rows();
  runtime::Status open_identity();
  runtime::Status take_over_earlier_data();
  runtime::Status start_workers();
  runtime::Status open_shards();
  runtime::Status open_cluster();
  runtime::Status listen();
  runtime::Status recover();
  runtime::Status look_for_dump();
  runtime::Status listen_for_nodes();
  void load_found_dump();
  // Whether a load, on any node, has left only some of the keys so far.
  bool keys_are_missing() const { return loading().began_ms != 0 || cluster_->view()->load(); }
  bool anything_written() const;
  void shard_looked(uint64_t id, bool written);
  void watch_first_checkpoints();
  void show_banner() const;
  void catch_signals();
  uint64_t changes() const;
  runtime::Result<std::shared_ptr<runtime::File>> take_copy();
  void save_if_due();
  void loaded();
  // As `replicaof` says, if there is nothing that this would replace.
  void follow_configured();
  // To all nodes: whether the stream of the followed master comes.
  void tell_link(bool linked);
  // Whether there is room for the client; else it was refused.
  bool admit(int descriptor, bool by_tls);
  void accept(int descriptor);
  // `or_plain`: or whatever else speaks first.
  void accept_tls(int descriptor, bool or_plain = false);
  void accept_http(int descriptor);
  // With the files as they are now. REQUIRES: tls_files_.
  const runtime::TlsContext& tls_context();
  void open_session(runtime::AcceptedSocket socket);
  runtime::Status prepare_node_tls();
  // Reads certificates, and listens where the configuration says.
  runtime::Status prepare_tls(const Config& config);
  void accept_node(int descriptor);
  void apply(const Config& config);
  // Lets clients that follow go to other nodes first, unless asked a second time.
  void stop();
  void stop_now();
  void shard_stopped(bool clean);
  void remove_traces();

  Start start_;
  std::string directory_;
  std::unique_ptr<runtime::Clock> clock_;
  std::unique_ptr<runtime::Random> random_;
  std::unique_ptr<runtime::FileSystem> files_;
  std::unique_ptr<runtime::FileLock> lock_;
  std::unique_ptr<runtime::UvLoop> loop_;
  redis::CommandTable commands_;
  cluster::NodeIdentity identity_;
  bool identity_found_ = false;
  uint64_t stopped_ms_ = 0;  // the last time, if that was a clean stop
  ConfigStore config_;
  LogLimiter log_limiter_;
  std::shared_ptr<NodeTls> node_tls_;                  // null: nodes talk in plain text
  std::unique_ptr<runtime::Connector> tls_connector_;  // to them; null: the loop's own
  std::unique_ptr<ClusterControl> cluster_;
  std::unique_ptr<LoadFence> load_fence_;
  redis::ServerInfo info_;
  std::unique_ptr<storage::RowStore> rows_;
  std::unique_ptr<storage::ColdReader> cold_reader_;
  std::unique_ptr<runtime::Executor> sync_thread_, checkpoint_thread_, compress_thread_;
  std::unique_ptr<storage::Compressor> compressor_;
  std::vector<std::unique_ptr<runtime::Executor>> cold_pool_;
  std::unique_ptr<ActorRegistry> actors_;
  std::vector<std::unique_ptr<ShardThread>> shards_;
  Listeners listeners_;
  std::optional<runtime::TlsFiles> tls_files_;  // nothing: no client comes by TLS
  std::unique_ptr<TlsAcceptor> tls_acceptor_;
  std::unique_ptr<PeerAcceptor> acceptor_;
  cluster::PeerProof proof_;     // that the shards have
  bool tells_tls_port_ = false;  // and waits for that
  struct Look {                  // for data, by all shards
    size_t missing = 0;
    runtime::Task done;
  };
  std::map<uint64_t, Look> looks_;
  uint64_t looks_begun_ = 0;
  bool holds_data_ = false;
  Loading loading_{*loop_, shards_};
  std::unique_ptr<DumpLoad> dump_load_;  // null: there is none to load
  DumpSave dump_save_{*loop_, *files_};
  DumpSave copy_save_{*loop_, *files_};  // for replicas, and tools that read all keys
  std::deque<runtime::Task> copies_wanted_;
  std::unique_ptr<runtime::Timer> save_points_;  // null: there are none
  std::unique_ptr<runtime::Timer> last_words_;   // are on their way
  uint64_t save_tried_ms_ = 0;
  std::vector<runtime::Task> after_save_;
  storage::RecoveryReport recovery_;
  size_t next_shard_ = 0, shards_running_ = 0, first_checkpoints_missing_ = 0;
  uint64_t next_client_ = 1;
  bool running_ = false, told_to_stop_ = false, leaving_ = false, stopping_ = false, clean_ = true;
  std::atomic<uint64_t> connected_{0}, received_{0}, rejected_{0}, max_clients_{0};
  Drain drain_{*loop_, connected_};
  std::atomic<uint64_t> memory_limit_{0};
  mutable std::atomic<uint64_t> memory_peak_{0};
  std::atomic<MaxmemoryPolicy> policy_{MaxmemoryPolicy::noeviction};
};

}  // namespace quorate::server
