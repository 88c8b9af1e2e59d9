// ToolRunner has what all tools of quorate-server need: an event loop, connectors with the TLS
// settings of the configuration, and standard output. Each new connection uses the certificates
// that the files have at that time. Thread: the caller's.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "quorate/config/config.h"
#include "quorate/runtime/uv_loop.h"
#include "quorate/tools/import/import_tool.h"

namespace quorate::server {

class ToolRunner {
 public:
  // REQUIRES: `config` outlives this object.
  explicit ToolRunner(const Config& config);

  runtime::UvLoop& loop() { return *loop_; }
  static void say(const std::string& line);

  // A URL without a password uses `masteruser` and `masterauth`. With `tls-replication yes`, a URL
  // without TLS is an error.
  runtime::Result<redis::ServerAccess> source(const std::string& url);
  // A URL without a password uses `requirepass`. An empty one means the server on this machine that
  // runs with the configuration.
  runtime::Result<redis::ServerAccess> target(const std::string& url);

  // Calls `task` on SIGINT and SIGTERM, which then do not end the process.
  runtime::Status on_stop_signal(const std::function<void()>& task);
  // Calls `start`, and runs the loop until the job reports its end. REQUIRES: it is called once.
  runtime::Status run(const std::function<void(redis::ImportDone)>& start);

 private:
  runtime::Result<redis::ServerAccess> access(const redis::ServerUrl& url, bool is_own_server);

  const Config& config_;
  const std::unique_ptr<runtime::UvLoop> loop_ = runtime::UvLoop::make();
  std::vector<std::unique_ptr<runtime::Connector>> tls_connectors_;
};

}  // namespace quorate::server
