// The operands and options of the tools of quorate-server, such as --import and --backup.
#include <gtest/gtest.h>
#include <string_view>
#include <vector>

#include "quorate/config/config.h"

namespace quorate::server {
namespace {

using Action = CommandLine::Action;

runtime::Result<CommandLine> read(const std::vector<std::string_view>& arguments) {
  return read_command_line(arguments, process_config_files(), "0.1.0");
}

TEST(CopyArguments, NameTheServers) {
  const auto copy = read({"--port", "7000", "--import", "redis://a", "redis://b", "--rate", "9"});
  ASSERT_TRUE(copy);
  EXPECT_EQ(copy->action, Action::import_keys);
  EXPECT_EQ(copy->source, "redis://a");
  EXPECT_EQ(copy->target, "redis://b");
  EXPECT_EQ(copy->keys_per_second, 9U);
  EXPECT_EQ(copy->config.port, 7000);
  const auto comparison = read({"--compare", "redis://a"});
  ASSERT_TRUE(comparison);
  EXPECT_EQ(comparison->action, Action::compare_keys);
  EXPECT_EQ(comparison->target, "");
}

TEST(CopyArguments, AreRefusedIfSomethingIsMissing) {
  EXPECT_FALSE(read({"--import"}));
  EXPECT_FALSE(read({"--compare", "a"}));
  EXPECT_FALSE(read({"--import", "redis://a", "--rate"}));
  EXPECT_FALSE(read({"--import", "redis://a", "--rate", "0"}));
}

TEST(CopyArguments, NameTheFolderOfABackupAndItsOptions) {
  const auto backup = read({"--backup", "redis://a", "/b", "--keep", "36h", "--base-every", "90s"});
  ASSERT_TRUE(backup);
  EXPECT_EQ(backup->action, Action::back_up);
  EXPECT_EQ(backup->source, "redis://a");
  EXPECT_EQ(backup->folder, "/b");
  EXPECT_EQ(backup->keep_s, 36U * 3600);
  EXPECT_EQ(backup->base_every_s, 90U);
  const auto restore =
      read({"--restore", "b", "redis://a", "--until", "1970-01-02T00:00:01Z", "--match", "user:*"});
  ASSERT_TRUE(restore);
  EXPECT_EQ(restore->action, Action::restore);
  EXPECT_EQ(restore->target, "redis://a");
  EXPECT_EQ(restore->until_s, 86'401U);
  EXPECT_EQ(restore->pattern, "user:*");
}

TEST(CopyArguments, OfABackupAreRefusedIfTheyAreWrong) {
  EXPECT_FALSE(read({"--backup", "redis://a"}));
  EXPECT_FALSE(read({"--backup", "/b", "redis://a"}));
  EXPECT_FALSE(read({"--backup", "redis://a", "--keep", "7d"}));
  EXPECT_FALSE(read({"--backup", "redis://a", "/b", "--keep", "7"}));
  EXPECT_FALSE(read({"--backup", "redis://a", "/b", "--keep", "0d"}));
  EXPECT_FALSE(read({"--backup", "redis://a", "/b", "--until", "5"}));
  EXPECT_FALSE(read({"--restore", "/b"}));  // It must not guess which server to overwrite.
  EXPECT_FALSE(read({"--restore", "/b", "redis://a", "--until", "yesterday"}));
  EXPECT_FALSE(read({"--restore", "/b", "redis://a", "--match", ""}));
}

}  // namespace
}  // namespace quorate::server
