// This is the entry point of quorate-server. It parses the arguments and then runs a node.
#include <cstdio>
#include <cstdlib>
#include <optional>
#include <string_view>
#include <vector>

#include "quorate/config/config.h"
#include "quorate/runtime/process.h"
#include "quorate/server/copy_tool.h"
#include "quorate/server/log.h"
#include "quorate/server/node.h"

// jemalloc returns freed pages to the kernel after ten seconds, as in Redis, on a background
// thread. That includes the pages of large values, because faulting in fresh pages costs more than
// copying the value.
extern "C" {
extern const char* malloc_conf;
const char* malloc_conf =
    "background_thread:true,dirty_decay_ms:10000,muzzy_decay_ms:0,oversize_threshold:0";
}

int main(int argc, char** argv) {
  using quorate::server::CommandLine;
  using quorate::server::Config;
  using quorate::server::Node;
  const std::vector<std::string_view> arguments(argv + 1, argv + argc);
  auto command_line = quorate::server::read_command_line(
      arguments, quorate::server::process_config_files(), QUORATE_VERSION);
  quorate::server::hide_passwords({argv + 1, argv + argc});
  if (!command_line) {
    std::fprintf(stderr, "%s\n", command_line.error().message.c_str());
    return EXIT_FAILURE;
  }
  if (command_line->action == CommandLine::Action::show_version) {
    std::puts("Quorate server v=" QUORATE_VERSION " bits=64");
    return EXIT_SUCCESS;
  }
  if (command_line->action == CommandLine::Action::show_help) {
    std::fputs(quorate::server::command_line_help().c_str(), stdout);
    return EXIT_SUCCESS;
  }
  if (command_line->action != CommandLine::Action::serve) {
    const auto copied = quorate::server::run_copy_tool(*command_line);
    if (!copied) std::fprintf(stderr, "%s\n", copied.error().message.c_str());
    return copied ? EXIT_SUCCESS : EXIT_FAILURE;
  }
  Config& config = command_line->config;
  // Do not daemonize under a supervisor that waits for READY=1, because it tracks this process.
  const bool detach = config.daemonize && std::getenv("NOTIFY_SOCKET") == nullptr;
  if (detach) {
    if (config.pidfile.empty()) config.pidfile = "/var/run/redis.pid";  // as in Redis
    if (auto forked = quorate::runtime::daemonize_process(); !forked) {
      std::fprintf(stderr, "%s\n", forked.error().message.c_str());
      return EXIT_FAILURE;
    }
  }
  if (auto log = quorate::server::set_up_log(config.logfile, config.loglevel); !log) {
    std::fprintf(stderr, "%s\n", log.error().message.c_str());
    return EXIT_FAILURE;
  }
  std::optional<Node::Start> start{
      {config, command_line->config_file, command_line->warnings, QUORATE_VERSION}};
  for (bool is_attached = detach;; is_attached = false) {
    auto node = Node::start(*std::move(start));
    if (!node) {
      std::fprintf(stderr, "%s\n", node.error().message.c_str());
      return EXIT_FAILURE;
    }
    if (is_attached) quorate::runtime::detach_from_parent();
    const bool is_clean = (*node)->run();
    start = (*node)->next_start();
    if (!start) return is_clean ? EXIT_SUCCESS : EXIT_FAILURE;
  }
}
