// When `save ""` and `appendonly no` mean `persistence no`.
#include <gtest/gtest.h>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/config/config.h"

#include "stock_redis_conf.h"

namespace quorate::server {
namespace {

Config config_of_options(const std::vector<std::string_view>& options,
                         const std::string& standard_input = {}) {
  const ConfigFiles files{nullptr, nullptr, [&] { return standard_input; }};
  return read_command_line(options, files, "0.1.0").value().config;
}

Config config_of_text(const std::string& text) { return config_of_options({"-"}, text); }

TEST(ImpliedPersistence, EndsOnlyIfSavingAndTheAppendOnlyFileAreBothTurnedOff) {
  EXPECT_FALSE(config_of_options({"--save", "", "--appendonly", "no"}).persistence);
  EXPECT_FALSE(config_of_options({"--save", "--appendonly", "no"}).persistence);
  EXPECT_FALSE(config_of_text(std::string(kStockRedis70) + "save ''\n").persistence);
  for (const std::string text : {"save ''", "appendonly no", "save ''\nappendonly yes",
                                 "save ''\nsave 60 1\nappendonly no"}) {
    EXPECT_TRUE(config_of_text(text).persistence) << text;
  }
  EXPECT_TRUE(config_of_text(std::string(kStockRedis70)).persistence);
}

TEST(ImpliedPersistence, AcceptsQuotesThatNoShellHasRemoved) {
  for (const std::string_view quotes : {"\"\"", "''"}) {
    const Config config =
        config_of_options({"--save", "60 1", "--save", quotes, "--appendonly", "no"});
    EXPECT_TRUE(config.save.empty());
    EXPECT_FALSE(config.persistence);
  }
}

TEST(ImpliedPersistence, YieldsToDirectivesThatDecideItOrNeedADisk) {
  for (const std::string line : {"persistence yes", "cluster-seeds a:1", "appendfsync always",
                                 "max-disk 1gb", "region eu", "hold-data-format yes"}) {
    EXPECT_TRUE(config_of_text("save ''\nappendonly no\n" + line).persistence) << line;
  }
}

TEST(ImpliedPersistence, IsRewrittenAsTheDirectivesThatImplyIt) {
  const std::string text = rewritten("", config_of_options({"--save", "", "--appendonly", "no"}));
  EXPECT_FALSE(config_of_text(text).persistence);
  EXPECT_TRUE(config_of_text(text + "appendonly yes\n").persistence);
}

}  // namespace
}  // namespace quorate::server
