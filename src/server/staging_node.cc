#include "server/staging_node.h"

#include <cerrno>
#include <cstdlib>
#include <utility>

#include "quorate/cluster/node_identity.h"
#include "quorate/runtime/log.h"
#include "quorate/runtime/random.h"
#include "quorate/runtime/remove_tree.h"

namespace quorate::server {
namespace {

constexpr const char* kStagingHost = "127.0.0.1";
// Keys beyond this stay on disk.
constexpr uint64_t kStagingMemoryBytes = uint64_t{1} << 30;
// The format of Redis 8.8 holds the whole state of a stream, and 0.14.0 reads it too.
constexpr redis::RdbOrigin kStagingOrigin{.version = 14};

}  // namespace

StagingNode::~StagingNode() {
  if (thread_.joinable()) {
    node_->request_stop();
    thread_.join();
  }
  node_ = nullptr;
  if (directory_.empty()) return;
  const runtime::Status removed = runtime::remove_tree(files_, directory_);
  if (!removed) spdlog::error("{}", removed.error().message);
}

runtime::Result<std::unique_ptr<runtime::File>> StagingNode::create_file() {
  const char* const parent = std::getenv("TMPDIR");
  std::string path = std::string(parent == nullptr ? "/tmp" : parent) + "/quorate-restore-XXXXXX";
  if (::mkdtemp(path.data()) == nullptr) return runtime::fail_errno(errno, "create " + path);
  directory_ = std::move(path);
  return files_.open(directory_ + "/appendonly.aof", runtime::OpenMode::create_new);
}

runtime::Result<redis::ServerUrl> StagingNode::start(const Config& tool, runtime::UvLoop& loop) {
  Config config;
  {
    const auto for_clients = loop.listen_tcp(kStagingHost, 0, 1, [](int) {});
    const auto for_nodes = loop.listen_tcp(kStagingHost, 0, 1, [](int) {});
    if (!for_clients || !for_nodes) return runtime::fail("No port is free on 127.0.0.1");
    config.port = (*for_clients)->port();
    config.cluster_port = (*for_nodes)->port();
  }
  loop.run_ready();  // It closes the listeners.
  config.bind = {kStagingHost};
  config.requirepass = cluster::random_hex(*runtime::make_system_random(), 20);
  config.dir = directory_;
  config.databases = tool.databases;
  config.maxmemory_bytes = tool.maxmemory_bytes != 0 ? tool.maxmemory_bytes : kStagingMemoryBytes;
  config.appendfsync = AppendFsync::no;
  config.loglevel = LogLevel::warning;
  redis::ServerUrl url{
      .host = kStagingHost, .port = config.port, .credentials = {.password = config.requirepass}};
  auto node = Node::start({std::move(config), "", {}, "staging", kStagingOrigin});
  if (!node) return std::unexpected(node.error());
  node_ = *std::move(node);
  thread_ = std::thread([this] { node_->run(); });
  return url;
}

}  // namespace quorate::server
