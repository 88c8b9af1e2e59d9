// Directives that protect something in Redis either work or are refused.
#include <format>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/config/config.h"

#include "server/settings_of.h"

namespace quorate::server {
namespace {

CommandLine started_with(const std::vector<std::string_view>& options) {
  return read_command_line(options, process_config_files(), "0.1.0").value();
}

std::string refusal_of(const std::vector<std::string_view>& options) {
  const auto result = read_command_line(options, process_config_files(), "0.1.0");
  return result ? "" : result.error().message;
}

TEST(MissingProtections, AreRefusedAtTheStartAndByConfigSet) {
  const auto files = runtime::make_posix_file_system();
  ConfigStore store(Config{}, *files, "", [](const ConfigStore::Snapshot&) {});
  const std::vector<redis::Settings::Change> changes{{"import-mode", "yes"},
                                                     {"replica-ignore-maxmemory", "no"},
                                                     {"repl-diskless-load", "swapdb"},
                                                     {"rdb-del-sync-files", "yes"},
                                                     {"propagation-error-behavior", "panic"},
                                                     {"shutdown-timeout", "60"},
                                                     {"shutdown-on-sigint", "save"},
                                                     {"shutdown-on-sigterm", "nosave"},
                                                     {"cluster-replica-no-failover", "yes"},
                                                     {"cluster-allow-pubsubshard-when-down", "no"},
                                                     {"cluster-link-sendbuf-limit", "1gb"},
                                                     {"oom-score-adj", "yes"},
                                                     {"syslog-enabled", "yes"}};
  for (const redis::Settings::Change& change : changes) {
    const std::string name(change.first), value(change.second);
    EXPECT_THAT(refusal_of({"--" + name, value}),
                testing::HasSubstr(std::format("'{} {}' is not supported", name, value)));
    EXPECT_FALSE(store.set({&change, 1})) << name;
  }
}

TEST(MissingProtections, OnlyBuiltInModulesAreAccepted) {
  EXPECT_EQ(refusal_of({"--loadmodule", "/usr/local/lib/redis/modules//redisbloom.so",
                        "--loadmodule", "./modules/redisearch/redisearch.so", "WORKERS", "2",
                        "--loadmodule", "rejson.so", "--loadmodule", "redistimeseries.so"}),
            "");
  EXPECT_THAT(refusal_of({"--loadmodule", "/lib/ldap.so", "secret"}),
              testing::AllOf(testing::HasSubstr("'loadmodule' accepts only"),
                             testing::Not(testing::HasSubstr("secret"))));
  EXPECT_THAT(refusal_of({"--loadmodule", "redistimeseries.so", "RETENTION_POLICY", "20"}),
              testing::HasSubstr("no arguments for redistimeseries.so"));
}

TEST(ProtectingDirectives, ReachTheEngineWithoutAWarning) {
  const CommandLine start = started_with(
      {"--slave-priority", "7", "--replica-announced", "no", "--maxmemory-clients", "3mb"});
  EXPECT_THAT(start.warnings, testing::IsEmpty());
  const redis::EngineSettings settings = engine_settings(start.config);
  EXPECT_EQ(settings.replica_priority, 7U);
  EXPECT_FALSE(settings.replica_announced);
  EXPECT_EQ(settings.client_memory_bytes_max, 3U << 20);
}

TEST(ProtectingDirectives, APercentageOfClientMemoryRefersToMaxmemory) {
  Config config = started_with({"--maxmemory-clients", "3mb", "--maxmemory-clients", "5%"}).config;
  EXPECT_EQ(engine_settings(config).client_memory_bytes_max, 0U);
  config.maxmemory_bytes = 2000;
  EXPECT_EQ(engine_settings(config).client_memory_bytes_max, 100U);
}

}  // namespace
}  // namespace quorate::server
