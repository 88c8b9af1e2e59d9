#include "redis/command_harness.h"

#include <charconv>
#include <utility>

#include "quorate/session/session_table.h"

namespace quorate::redis {
namespace {

// Virtual time in which a reply has come unless none will.
constexpr uint64_t kReplyPatienceUs = 30'000'000;
constexpr sim::NodeId kControlNode = 1'000'000;

}  // namespace

std::string encode_request(const Words& words) {
  std::string bytes = "*" + std::to_string(words.size()) + "\r\n";
  for (const std::string& word : words) {
    bytes += "$" + std::to_string(word.size()) + "\r\n" + word + "\r\n";
  }
  return bytes;
}

// ---- TestClient

TestClient::TestClient(CommandHarness& harness, unsigned shard, uint64_t id)
    : harness_(harness), shard_(shard), id_(id) {
  sim::SimLoop& loop = *harness.rig().shards[shard].loop;
  loop.post([&loop, wire = wire_, engine = &harness.engine(shard), id] {
    engine->sessions().open(std::make_unique<MemoryStream>(loop, wire), id);
  });
  EXPECT_TRUE(harness.run_until([this] { return wire_->stream != nullptr; }));
}

void TestClient::send(std::string_view bytes) {
  wire_->to_server.append(bytes);
  if (wire_->stream != nullptr) {
    wire_->stream->in_turn([](MemoryStream& stream) { stream.deliver(); });
  }
}

std::string TestClient::reply() {
  size_t size = 0;
  sim::SimWorld& world = harness_.rig().world;
  world.run_until([&] { return (size = reply_bytes(wire_->to_client)) != 0; },
                  world.now_us() + kReplyPatienceUs);
  std::string bytes = wire_->to_client.substr(0, size);
  wire_->to_client.erase(0, size);
  return bytes;
}

void TestClient::close() {
  if (wire_->stream != nullptr) wire_->stream->close();
}

void TestClient::end_input() {
  if (wire_->stream == nullptr) return;
  wire_->stream->in_turn([](MemoryStream& stream) { stream.end_input(); });
}

void TestClient::set_room(size_t bytes) {
  wire_->room_bytes = bytes;
  if (wire_->stream == nullptr || !wire_->stream->writing()) return;
  wire_->stream->in_turn([](MemoryStream& stream) {
    if (stream.writing()) stream.drain();
  });
}

// ---- CommandHarness

CommandHarness::CommandHarness(coordinator::ShardRigOptions options, EngineSettings settings)
    : settings_(std::move(settings)),
      rig_(std::move(options)),
      control_loop_(rig_.world.make_loop(kControlNode)),
      control_(*control_loop_) {
  register_all_commands(commands_);
  control_.cluster_admin.settings_changed = [this] {
    for (size_t i = 0; i < assemblies_.size(); ++i) {
      rig_.shards[i].loop->post([this, i, view = cluster()] { assemblies_[i]->set_cluster(view); });
    }
  };
  start();
}

CommandHarness::~CommandHarness() { stop(); }

void CommandHarness::start() {
  std::vector<ShardEnv*> all;
  for (unsigned i = 0; i < rig_.shards.size(); ++i) {
    coordinator::ShardRig::Shard& shard = rig_.shards[i];
    assemblies_.push_back(std::make_unique<server::ShardAssembly>(
        ShardEngine::Parts{*shard.loop, *shard.random, *shard.scheduler, commands_, control_}, i,
        settings_));
    assemblies_.back()->set_cluster(cluster());
    all.push_back(&assemblies_.back()->engine());
  }
  for (ShardEnv* env : all) env->connect(all);
  connection_ = connect(0);
}

void CommandHarness::stop() {
  for (const auto& shard : rig_.shards) rig_.world.crash(shard.loop->node());
  assemblies_.clear();
  rig_.stop();
}

void CommandHarness::restart() {
  rig_.checkpoint();
  stop();
  rig_.start();
  start();
}

std::unique_ptr<TestClient> CommandHarness::connect(unsigned shard) {
  return std::make_unique<TestClient>(*this, shard, ++clients_);
}

void CommandHarness::apply(const EngineSettings& settings) {
  settings_ = settings;
  for (const auto& each : assemblies_) each->apply(settings);
}

}  // namespace quorate::redis
