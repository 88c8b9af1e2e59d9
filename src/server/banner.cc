#include "server/banner.h"

#include <string>
#include <utility>

#include "quorate/config/access.h"
#include "quorate/runtime/events.h"
#include "quorate/runtime/log.h"

#include "server/settings_of.h"

namespace quorate::server {

void report_start(const redis::ServerInfo& info, uint64_t starts, bool has_stopped_cleanly) {
  const bool has_crashed = starts > 1 && !has_stopped_cleanly;
  std::string text = fmt::format("This node has started with version {}", info.version);
  if (has_crashed) {
    text += ", after it had crashed or was killed. Its log or the kernel's may say why";
  } else {
    text += starts > 1 ? ", after a clean shutdown" : ", without data of its own";
  }
  runtime::report_event(
      {.kind = runtime::EventKind::restart,
       .severity = has_crashed ? runtime::Severity::warning : runtime::Severity::notice,
       .text = std::move(text)});
}

void log_banner(const redis::ServerInfo& info, const Config& config, const StartFacts& facts) {
  spdlog::info("Quorate {} (answers as Redis {}), pid {}, node {} epoch {}", info.version,
               info.redis_version, info.process_id, info.node_id.substr(0, 12), facts.epoch);
  const std::string threads =
      fmt::format("{} shard thread{}", info.threads, info.threads == 1 ? "" : "s");
  if (info.is_persistent) {
    spdlog::info("Data in '{}', {}", info.data_directory, threads);
    spdlog::info("Recovered {} keys in {} ms ({} journal records)", info.recovered_keys,
                 info.recovery_ms, facts.replayed_records);
  } else {
    spdlog::info("Data in memory only (persistence no), {}", threads);
  }
  if (config.port != 0) spdlog::info("Listening on port {}", config.port);
  if (config.tls_port != 0) spdlog::info("Listening on port {} with TLS", config.tls_port);
  const bool uses_tls = config.tls_port != 0 || config.tls_cluster != TlsCluster::no;
  if (const auto valid = runtime::check_expiry(config.tls); uses_tls && !valid) {
    spdlog::warn("TLS connections will fail: {}", valid.error().message);
  }
  if (facts.admits_any_node && is_open_to_others(config)) {
    spdlog::warn(
        "Any machine that can reach port {} can join as a node and read all keys: set "
        "requirepass or cluster-secret",
        peer_port(config));
  }
}

}  // namespace quorate::server
