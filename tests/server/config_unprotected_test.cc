// Directives that protect something in Redis either work or cause a warning.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <memory>
#include <spdlog/sinks/ostream_sink.h>
#include <spdlog/spdlog.h>
#include <sstream>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/server/config/config.h"

#include "server/node/settings_of.h"

namespace quorate::server {
namespace {

CommandLine started_with(const std::vector<std::string_view>& options) {
  return read_command_line(options, process_config_files(), "0.1.0").value();
}

TEST(ProtectionWarnings, NameTheDirectiveAndTheConsequenceAtTheStart) {
  EXPECT_THAT(
      started_with({"--slave-ignore-maxmemory", "no", "--loadmodule", "a.so secret"}).warnings,
      testing::ElementsAre(
          testing::StartsWith("'replica-ignore-maxmemory' is set but has no effect: no key"),
          testing::AllOf(testing::StartsWith("'loadmodule' is set"),
                         testing::Not(testing::HasSubstr("secret"))),
          testing::HasSubstr("accepted and ignored")));
  EXPECT_THAT(started_with({"--replica-ignore-maxmemory", "yes"}).warnings,
              testing::ElementsAre(testing::HasSubstr("accepted and ignored")));
}

TEST(ProtectionWarnings, AreLoggedWhenConfigSetChangesTheValue) {
  const auto files = runtime::make_posix_file_system();
  ConfigStore store(Config{}, *files, "", [](const ConfigStore::Snapshot&) {});
  const auto logged_by = [&store](std::string_view name, std::string_view value) {
    std::ostringstream log;
    const auto previous = spdlog::default_logger();
    spdlog::set_default_logger(std::make_shared<spdlog::logger>(
        "protection", std::make_shared<spdlog::sinks::ostream_sink_mt>(log)));
    const std::vector<redis::Settings::Change> changes{{name, value}};
    EXPECT_TRUE(store.set(changes));
    spdlog::set_default_logger(previous);
    spdlog::drop("protection");
    return log.str();
  };
  EXPECT_THAT(logged_by("replica-ignore-maxmemory", "no"),
              testing::HasSubstr("'replica-ignore-maxmemory' is set but has no effect: no key"));
  EXPECT_EQ(logged_by("timeout", "5"), "");
  EXPECT_EQ(logged_by("replica-ignore-maxmemory", "yes"), "");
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
