// StagingNode is a private node inside the process of --restore, which replays a backup.
//
// A replay must not expire keys before its end, since later commands may prolong them, and it
// passes through states that no client should see. So it happens here, and not on the target. The
// node listens on loopback with a random password. Its data is in a new directory under TMPDIR,
// which the destructor removes. Thread: one at a time; the node runs on threads of its own.
#pragma once

#include <memory>
#include <string>
#include <thread>

#include "quorate/config/config.h"
#include "quorate/psync/remote/server_url.h"
#include "quorate/runtime/files.h"
#include "quorate/runtime/uv_loop.h"
#include "quorate/server/node.h"

namespace quorate::server {

class StagingNode {
 public:
  // REQUIRES: `files` outlives this object.
  explicit StagingNode(runtime::FileSystem& files) : files_(files) {}
  ~StagingNode();
  StagingNode(const StagingNode&) = delete;
  StagingNode& operator=(const StagingNode&) = delete;

  // Creates the directory, and in it the append-only file that start() loads.
  runtime::Result<std::unique_ptr<runtime::File>> create_file();
  // Starts the node, which replies -LOADING until it has loaded the file. It takes `databases` and
  // `maxmemory` from `tool`. From now on, SIGINT and SIGTERM stop the node.
  runtime::Result<redis::ServerUrl> start(const Config& tool, runtime::UvLoop& loop);
  std::string dump_path() const { return directory_ + "/" + Config().dbfilename; }

 private:
  runtime::FileSystem& files_;
  std::string directory_;
  std::unique_ptr<Node> node_;
  std::thread thread_;
};

}  // namespace quorate::server
