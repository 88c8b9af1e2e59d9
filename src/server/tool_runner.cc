#include "server/tool_runner.h"

#include <csignal>
#include <cstdio>
#include <utility>

#include "quorate/runtime/tls_connector.h"

namespace quorate::server {

ToolRunner::ToolRunner(const Config& config) : config_(config) {
  ::signal(SIGPIPE, SIG_IGN);
  loop_->set_socket_options(config.sockets);
}

void ToolRunner::say(const std::string& line) {
  std::printf("%s\n", line.c_str());
  std::fflush(stdout);
}

runtime::Result<redis::ServerAccess> ToolRunner::source(const std::string& url) {
  const auto parsed = redis::parse_server_url(url, config_.masteruser, config_.masterauth);
  if (!parsed) return std::unexpected(parsed.error());
  if (config_.tls_replication && !parsed->tls) {
    return runtime::fail(
        "tls-replication is on, but the URL of the source asks for plain text: begin it with "
        "rediss://, or add --tls-replication no");
  }
  return access(*parsed, false);
}

runtime::Result<redis::ServerAccess> ToolRunner::target(const std::string& url) {
  if (url.empty()) {
    const bool tls = config_.port == 0;
    return access({.host = "127.0.0.1",
                   .port = tls ? config_.tls_port : config_.port,
                   .credentials = {.password = config_.requirepass},
                   .tls = tls},
                  true);
  }
  const auto parsed = redis::parse_server_url(url, "", config_.requirepass);
  return parsed ? access(*parsed, false) : std::unexpected(parsed.error());
}

// A server that a URL names must have a trusted certificate for the URL's host. The certificate of
// this machine's own server need not be for 127.0.0.1.
runtime::Result<redis::ServerAccess> ToolRunner::access(const redis::ServerUrl& url,
                                                        bool is_own_server) {
  if (auto bound = runtime::check_source_address(config_.sockets.source_address); !bound)
    return runtime::fail("bind-source-addr: " + bound.error().message);
  if (!url.tls) return redis::ServerAccess{url, loop_.get()};
  runtime::TlsSettings settings = config_.tls;
  settings.is_client = true;
  if (!is_own_server) settings.peers = runtime::TlsPeers::yes;
  auto opened = runtime::TlsFiles::open(std::move(settings));
  if (!opened) return std::unexpected(opened.error());
  auto context = [files = std::make_shared<runtime::TlsFiles>(*std::move(opened))] {
    return files->context([](const runtime::Error& error) {
      say("New TLS files cannot be used; keeping the previous ones: " + error.message);
    });
  };
  tls_connectors_.push_back(std::make_unique<runtime::TlsConnector>(
      *loop_, *loop_, std::move(context), false, is_own_server ? "" : url.host));
  return redis::ServerAccess{url, tls_connectors_.back().get()};
}

runtime::Status ToolRunner::on_stop_signal(const std::function<void()>& task) {
  const runtime::Status caught = loop_->on_signal(SIGINT, task);
  return caught ? loop_->on_signal(SIGTERM, task) : caught;
}

runtime::Status ToolRunner::run(const std::function<void(redis::ImportDone)>& start) {
  runtime::Status status;
  start([&](runtime::Status ended) {
    status = std::move(ended);
    loop_->stop();
  });
  loop_->run();
  return status;
}

}  // namespace quorate::server
