// A process around the shards under test, as far as commands ask for it.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/engine/cluster_replies.h"
#include "quorate/engine/sample_history.h"
#include "quorate/engine/server_control.h"
#include "quorate/protocol/table/glob.h"

namespace quorate::redis {

// Directives are whatever was set.
class FakeSettings final : public Settings {
 public:
  cluster::SharedTexts shared_texts(std::span<const std::string> /*names*/) const override {
    return {};
  }
  void get(std::span<const std::string_view> patterns, const Sink& sink) const override {
    for (const auto& [name, value] : values) {
      for (const std::string_view pattern : patterns) {
        if (!glob_match(pattern, name, true)) continue;
        sink(name, value);
        break;
      }
    }
  }
  runtime::Status set(std::span<const Change> changes) override {
    for (const auto& [name, value] : changes) {
      if (values.find(name) == values.end()) {
        return runtime::fail("Unknown option or number of arguments for CONFIG SET - '" +
                             std::string(name) + "'");
      }
    }
    for (const auto& [name, value] : changes) values.find(name)->second = value;
    return {};
  }

  runtime::Status rewrite() override { return runtime::fail("there is no file"); }
  runtime::Result<std::string> read_users() const override { return users; }
  runtime::Status write_users(const std::string& lines) override {
    users = lines;
    return {};
  }

  std::map<std::string, std::string, std::less<>> values;
  std::string users;  // the aclfile
};

// Notes what it is asked for, and answers what it was told to.
class FakeClusterAdmin final : public ClusterAdmin {
 public:
  runtime::Status meet(const std::string& host, uint16_t peer_port) override {
    asked = "meet " + host + " " + std::to_string(peer_port);
    return answer;
  }
  void forget(const std::vector<std::string>& nodes, bool /*is_forced*/,
              SettingsChanged done) override {
    asked = "forget " + nodes.front();
    done(answer);
  }
  void change_quorum(const cluster::Quorum& quorum, SettingsChanged done) override {
    asked = "quorum " + std::to_string(quorum.replicas) + " " + std::to_string(quorum.read) + " " +
            std::to_string(quorum.write);
    done(answer);
  }
  runtime::Status bootstrap() override {
    asked = "bootstrap";
    return answer;
  }
  void note_password(std::string_view /*password*/) override {}
  runtime::Status leave() override {
    asked = "leave";
    return answer;
  }
  void change_settings(const SettingsChange& change, SettingsChanged done) override {
    if (!answer) return done(answer);
    for (const auto& setting : change(settings)) settings.merge(setting);
    settings_changed();
    done({});
  }
  std::vector<ClusterLinkStats> links() const override { return link_facts; }
  ClusterTraffic traffic() const override { return {7, 8}; }

  std::string asked;
  runtime::Status answer;
  std::vector<ClusterLinkStats> link_facts;
  cluster::MemberList settings;  // of the cluster, which last
  std::function<void()> settings_changed;
};

// What a shard is told of a cluster of one, whose node does not know where others reach it.
inline std::shared_ptr<const ClusterReplies> cluster_of_one(const std::string& node_id,
                                                            cluster::MemberList list = {}) {
  cluster::Member own;
  own.id = *object::parse_node_id(node_id);
  own.status = cluster::MemberStatus::normal;
  own.address = {"", 6379, 16379};
  own.tokens = {0};
  list.merge(own);
  return std::make_shared<const ClusterReplies>(cluster::ClusterView::make(
      {list, own.id, [](const object::NodeId&) { return cluster::Liveness::alive; }}, nullptr));
}

class FakeServerControl final : public ServerControl {
 public:
  explicit FakeServerControl(runtime::Executor& executor) : executor_(executor) {
    server.version = "0.1.0";
    server.redis_version = "7.2.0";
    server.node_id = std::string(40, 'a');
    server.run_id = std::string(40, 'b');
    server.process_id = 1234;
    server.tcp_port = 6379;
  }

  runtime::Executor& executor() override { return executor_; }
  Settings& settings() override { return directives; }
  ClusterAdmin& cluster() override { return *active_admin; }
  const ServerInfo& info() const override { return server; }
  MemoryStats memory() const override { return memory_facts; }
  CpuStats cpu() const override { return {}; }
  ConnectionStats connections() const override { return connection_facts; }
  void shutdown() override { ++shutdowns; }
  bool saves_at_end() const override { return has_save_points; }
  void save_and_shutdown(std::move_only_function<void()> refused) override {
    save_dump([this, refused = std::move(refused)](const runtime::Status& status) mutable {
      status ? shutdown() : refused();
    });
  }
  runtime::Status upload_dump(uint64_t, uint64_t, const std::string&) override {
    return runtime::fail("this server has no data directory");
  }
  LoadingStats loading() const override { return loading_facts; }
  DumpStats dump() const override { return dump_facts; }
  bool save_dump(std::move_only_function<void(runtime::Status)> ended) override {
    if (dump_facts.began_ms != 0) return false;
    dump_facts.began_ms = 1;
    dump_ended = std::move(ended);
    return true;
  }
  bool save_in_background(std::move_only_function<void(runtime::Status)> begun) override {
    if (!save_dump([](const runtime::Status&) {})) return false;
    begun({});
    return true;
  }
  void make_dump(DumpFor /*whom*/, DumpMade made) override { made(runtime::fail("no disk")); }
  void load_dump(const std::vector<std::string>& names,
                 std::move_only_function<void(runtime::Status)> ended) override {
    loaded_file = names[0];
    ended(load_result);
  }
  // The save that was asked for ends.
  void end_dump(uint64_t now_ms, const runtime::Status& status = {}) {
    dump_facts = {0, 0, !status, now_ms, dump_facts.saves + 1, 0};
    dump_ended(status);
  }
  std::vector<runtime::Event> events(size_t /*count*/) const override { return {}; }
  const SampleHistory& samples() const override { return history; }
  void connection_closed() override { ++closed_connections; }

  SampleHistory history;
  ServerInfo server;
  MemoryStats memory_facts;
  ConnectionStats connection_facts;
  FakeSettings directives;
  FakeClusterAdmin cluster_admin;
  ClusterAdmin* active_admin = &cluster_admin;  // The simulator may put the real one here.
  int shutdowns = 0;
  bool has_save_points = false;
  LoadingStats loading_facts;
  std::string loaded_file;
  runtime::Status load_result;
  DumpStats dump_facts;
  std::move_only_function<void(runtime::Status)> dump_ended;
  unsigned closed_connections = 0;

 private:
  runtime::Executor& executor_;
};

}  // namespace quorate::redis
