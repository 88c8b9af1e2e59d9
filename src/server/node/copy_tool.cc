#include "quorate/server/node/copy_tool.h"

#include <cstdio>
#include <memory>
#include <string>
#include <utility>

#include "quorate/psync/import/import_tool.h"
#include "quorate/runtime/tls_connector.h"
#include "quorate/runtime/uv_loop.h"
#include "quorate/types/all_types.h"

namespace quorate::server {
namespace {

using Action = CommandLine::Action;

// Returns the address of the local server that runs with this configuration.
redis::ServerUrl own_server(const Config& config) {
  const bool tls = config.port == 0;
  return {.host = "127.0.0.1",
          .port = tls ? config.tls_port : config.port,
          .password = config.requirepass,
          .tls = tls};
}

// Null for a server without TLS. A server that a URL names must have a trusted certificate for the
// URL's host. The certificate of this machine's own server need not be for 127.0.0.1.
runtime::Result<std::unique_ptr<runtime::Connector>> tls_connector_to(const redis::ServerUrl& url,
                                                                      bool is_own_server,
                                                                      runtime::TlsSettings settings,
                                                                      runtime::UvLoop& loop) {
  if (!url.tls) return nullptr;
  settings.is_client = true;
  if (!is_own_server) settings.peers = runtime::TlsPeers::yes;
  const auto context = runtime::make_tls_context(settings);
  if (!context) return std::unexpected(context.error());
  return std::make_unique<runtime::TlsConnector>(
      loop, loop, [context = *context] { return context; }, false, is_own_server ? "" : url.host);
}

void print_line(const std::string& line) {
  std::printf("%s\n", line.c_str());
  std::fflush(stdout);
}

}  // namespace

runtime::Status run_copy_tool(const CommandLine& command_line) {
  const Config& config = command_line.config;
  auto source = redis::parse_server_url(command_line.source, config.masteruser, config.masterauth);
  if (!source) return std::unexpected(source.error());
  auto target = command_line.target.empty()
                    ? own_server(config)
                    : redis::parse_server_url(command_line.target, "", config.requirepass);
  if (!target) return std::unexpected(target.error());
  if (target->db && target->db != source->db) {
    return runtime::fail("Keys stay in their database: name it in the first URL");
  }
  const auto loop = runtime::UvLoop::make();
  const auto source_tls = tls_connector_to(*source, false, config.tls, *loop);
  if (!source_tls) return std::unexpected(source_tls.error());
  const auto target_tls = tls_connector_to(*target, command_line.target.empty(), config.tls, *loop);
  if (!target_tls) return std::unexpected(target_tls.error());
  runtime::Connector* const plain = loop.get();
  runtime::Status status;
  const auto run =
      command_line.action == Action::import_keys ? &redis::import_keys : &redis::compare_keys;
  run({*loop,
       redis::all_types(),
       {*source, source->tls ? source_tls->get() : plain},
       {*target, target->tls ? target_tls->get() : plain},
       command_line.keys_per_second,
       &print_line,
       command_line.pattern,
       command_line.delete_extra_keys},
      [&](runtime::Status ended) {
        status = std::move(ended);
        loop->stop();
      });
  loop->run();
  return status;
}

}  // namespace quorate::server
