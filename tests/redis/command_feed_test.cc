// Commands of another server: those of its stream, as they come, and those of its files.
#include "session/internal/command_feed.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <optional>
#include <string>
#include <vector>

#include "quorate/session/internal/file_load.h"
#include "quorate/session/session_table.h"

#include "redis/command_harness.h"
#include "redis/rdb_text.h"
#include "redis/redis_dumps.h"
#include "redis/reply_text.h"
#include "simulator/sim_file_system.h"

namespace quorate::redis {
namespace {

using testing::HasSubstr;

constexpr uint64_t kFeedId = 1'000'000;

// What a test has given it, and no end until the test says so.
class GivenCommands final : public CommandSource {
 public:
  explicit GivenCommands(std::vector<Words>& commands, const bool& ended)
      : commands_(commands), ended_(ended) {}

  runtime::Result<Next> next(CommandFeed& feed) override {
    if (commands_.empty()) return ended_ ? Next::end : Next::later;
    const std::vector<std::string_view> words(commands_[0].begin(), commands_[0].end());
    feed.apply(words);
    commands_.erase(commands_.begin());
    return Next::more;
  }

 private:
  std::vector<Words>& commands_;
  const bool& ended_;
};

class Feed : public testing::TestWithParam<unsigned> {
 protected:
  std::string run(const Words& words) { return harness_.run(words); }
  // Loads with a client on shard 0 until it says how it ended.
  std::string load(const std::function<std::unique_ptr<runtime::Stream>(ShardEngine&)>& make) {
    ended_.reset();
    set_loader(kFeedId);
    harness_.rig().shards[0].loop->post([&] {
      harness_.engine().sessions().open(make(harness_.engine()), kFeedId, InternalClient::yes);
    });
    EXPECT_TRUE(harness_.run_until([this] { return ended_.has_value(); }));
    set_loader(0);
    return ended_.value_or("never");
  }
  void end(const runtime::Status& status) { ended_ = status ? "" : status.error().message; }
  std::string apply(std::vector<Words> commands) {
    const bool ended = true;
    return load([&](ShardEngine& engine) {
      return std::make_unique<CommandFeed>(engine, std::make_unique<GivenCommands>(commands, ended),
                                           [this](const auto& status) { end(status); });
    });
  }
  void set_loader(uint64_t client) {
    for (unsigned i = 0; i < GetParam(); ++i) harness_.engine(i).availability().set_loader(client);
  }
  std::string ago(uint64_t ms) { return std::to_string(harness_.now_ms() - ms); }
  std::string ahead(uint64_t ms) { return std::to_string(harness_.now_ms() + ms); }

  CommandHarness harness_{coordinator::ShardRigOptions{.shards = GetParam()}};
  std::optional<std::string> ended_;
};

INSTANTIATE_TEST_SUITE_P(Shards, Feed, testing::Values(1u, 3u));

TEST_P(Feed, AppliesWhatClientsMayNotInATransaction) {
  EXPECT_EQ(apply({{"SELECT", "1"},
                   {"SET", "a", "of 1"},
                   {"SET", "b", "of 1"},
                   {"SELECT", "0"},
                   {"SET", "a", "of 0"},
                   {"MULTI"},
                   {"INCR", "n"},
                   {"SELECT", "2"},
                   {"SET", "c", "of 2"},
                   {"SELECT", "0"},
                   {"SWAPDB", "0", "1"},
                   {"RENAME", "b", "d"},
                   {"EXEC"},
                   {"MULTI"},
                   {"SELECT", "3"},
                   {"SET", "gone", "v"},
                   {"FLUSHDB"},
                   {"SET", "e", "of 3"},
                   {"EXEC"}}),
            "");
  EXPECT_EQ(run({"MGET", "a", "d", "n"}), array({bulk("of 1"), bulk("of 1"), kNull}));
  run({"SELECT", "1"});
  EXPECT_EQ(run({"MGET", "a", "n"}), array({bulk("of 0"), bulk("1")}));
  run({"SELECT", "2"});
  EXPECT_EQ(run({"GET", "c"}), bulk("of 2"));
  run({"SELECT", "3"});
  EXPECT_EQ(run({"MGET", "e", "gone"}), array({bulk("of 3"), kNull}));
}

// The other server has removed the key later: until then its commands were about it.
TEST_P(Feed, KeepsWhatHasExpiredUntilTheCommandsSayThatItIsGone) {
  EXPECT_EQ(apply({{"SET", "n", "5", "PXAT", ago(1000)},
                   {"INCR", "n"},
                   {"SET", "s", "v"},
                   {"PEXPIREAT", "s", ago(1000)},
                   {"APPEND", "s", "w"},
                   {"HSET", "h", "f", "v", "g", "w"},
                   {"HPEXPIREAT", "h", ago(1000), "FIELDS", "1", "f"},
                   {"HINCRBY", "h", "n", "1"},
                   {"RPUSH", "l", "x"},
                   {"PEXPIREAT", "l", ago(1000)},
                   {"DEL", "l"},
                   {"RPUSH", "l", "y"},
                   {"SET", "later", "v", "PXAT", ahead(50'000)}}),
            "");
  EXPECT_EQ(run({"MGET", "n", "s", "later"}), array({kNull, kNull, bulk("v")}));
  EXPECT_EQ(run({"HGETALL", "h"}), array({bulk("g"), bulk("w"), bulk("n"), bulk("1")}));
  EXPECT_EQ(run({"LRANGE", "l", "0", "-1"}), array({bulk("y")}));
}

TEST_P(Feed, NamesTheKeyOfWhatIsRefused) {
  std::vector<Words> commands(3000, {"SET", "s", std::string(100, 'x')});
  commands.push_back({"EVAL", "redis.call('SET', KEYS[1], 'v') return redis.call('NO')", "1", "k"});
  commands.push_back({"LPUSH", "s", "element"});
  EXPECT_THAT(apply(commands), HasSubstr("LPUSH of the key \"s\" was refused: WRONGTYPE"));
  EXPECT_EQ(run({"GET", "k"}), bulk("v"));
  EXPECT_THAT(apply({{"MULTI"}, {"SET", "s", "v"}, {"LPUSH", "s", "element"}, {"EXEC"}}),
              HasSubstr("WRONGTYPE"));
  EXPECT_THAT(apply({{"NOSUCH", "s"}}), HasSubstr("unknown command 'NOSUCH'"));
}

TEST_P(Feed, WaitsForWhatComesLater) {
  std::vector<Words> commands{{"RPUSH", "l", "1"}};
  bool ended = false;
  CommandFeed* feed = nullptr;
  const auto goes_on = [&] {
    harness_.rig().shards[0].loop->post([&] { feed->go_on(); });
    harness_.settle();
  };
  harness_.rig().shards[0].loop->post([&] {
    auto made = std::make_unique<CommandFeed>(harness_.engine(),
                                              std::make_unique<GivenCommands>(commands, ended),
                                              [this](const auto& status) { end(status); });
    feed = made.get();
    harness_.engine().sessions().open(std::move(made), kFeedId, InternalClient::yes);
  });
  harness_.settle();
  EXPECT_EQ(run({"LRANGE", "l", "0", "-1"}), array({bulk("1")}));
  commands = {{"RPUSH", "l", "2"}, {"RPUSH", "l", "3"}};
  goes_on();
  EXPECT_EQ(run({"LLEN", "l"}), integer(3));
  EXPECT_FALSE(ended_);
  ended = true;
  goes_on();
  EXPECT_EQ(ended_, "");
}

// ---- files

class FileLoad : public Feed {
 protected:
  // As the files of a folder, in this order.
  std::string load_files(const std::vector<std::string>& contents, bool append_only = true,
                         bool may_be_cut_off = true, bool begun = false) {
    SourceFiles source{{}, append_only, may_be_cut_off, begun};
    for (size_t i = 0; i < contents.size(); ++i) {
      const std::string path = "/data/" + std::to_string(i);
      files_.put(path, contents[i]);
      source.files.push_back(
          {path, *files_.open(path, runtime::OpenMode::read_only), contents[i].size()});
    }
    return Feed::load([&](ShardEngine& engine) {
      return make_file_loader(engine, std::move(source),
                              {[](uint64_t) {},
                               [this](const runtime::Result<LoadedFiles>& loaded) {
                                 loaded ? end({}) : end(std::unexpected(loaded.error()));
                               }});
    });
  }
  static std::string encoded(const std::vector<Words>& commands) {
    std::string bytes;
    for (const Words& words : commands) bytes += encode_request(words);
    return bytes;
  }

  sim::SimFileSystem files_{1};
};

INSTANTIATE_TEST_SUITE_P(Shards, FileLoad, testing::Values(1u, 3u));

TEST_P(FileLoad, RepeatsBaseAndIncrements) {
  const std::string first =
      "#TS:1671600000\r\n" + encoded({{"SELECT", "3"}, {"RPUSH", "numbers", "x"}});
  EXPECT_EQ(load_files({from_hex(kRedisFile), "", first + "#TS:1671600001\r\n",
                        encoded({{"APPEND", "text", "y"}})}),
            "");
  EXPECT_THAT(run({"GET", "text"}), HasSubstr("xxxy\r\n"));
}

TEST_P(FileLoad, AppliesTrimmingAsRedisWritesIt) {
  EXPECT_EQ(
      load_files({encoded({{"XADD", "s", "MAXLEN", "=", "1", "LIMIT", "9", "1-1", "a", "b"}})}),
      "");
  EXPECT_EQ(run({"XLEN", "s"}), integer(1));
}

TEST_P(FileLoad, CountsWhatItLeavesOutUntilTheNextLoad) {
  const auto counts = [](int64_t commands, int64_t keys) {
    return array({bulk("commands"), integer(commands), bulk("keys"), integer(keys)});
  };
  const std::string module_key = from_hex("07016d8100000000000000ff00");
  const std::string dump = "REDIS0009" + module_key + module_key + from_hex("ff0000000000000000");
  EXPECT_EQ(load_files({dump + encoded({{"EVAL", "return redis.call('NO')", "0"}})}), "");
  harness_.restart();
  EXPECT_EQ(run({"DYN.LEFTOUT"}), counts(1, 2));
  EXPECT_THAT(run({"INFO", "replication"}),
              HasSubstr("left_out_commands:1\r\nleft_out_keys:2\r\n"));
  EXPECT_EQ(load_files({from_hex(kRedisFile)}, false), "");
  EXPECT_EQ(run({"DYN.LEFTOUT"}), counts(0, 0));
}

TEST_P(FileLoad, ReadsAnRdbAtTheHeadOfAFile) {
  EXPECT_EQ(load_files({from_hex(kRedisFile) + encoded({{"SELECT", "3"},
                                                        {"RPUSH", "numbers", "4"},
                                                        {"MULTI"},
                                                        {"HSET", "h", "f", "w"},
                                                        {"EXEC"}})}),
            "");
  run({"SELECT", "3"});
  EXPECT_EQ(run({"LRANGE", "numbers", "0", "-1"}),
            array({bulk("1"), bulk("2"), bulk("3"), bulk("4")}));
  EXPECT_EQ(run({"HGET", "h", "f"}), bulk("w"));
}

TEST_P(FileLoad, LeavesOutWhatWasCutOffIfItMay) {
  const std::string whole = encoded({{"SET", "a", "1"}, {"SET", "b", "1"}});
  const std::string last = encoded({{"SET", "a", "2"}});
  const std::string transaction = encoded({{"MULTI"}, {"SET", "a", "3"}, {"SET", "b", "3"}});
  for (const size_t size : {size_t{1}, size_t{9}, last.size() - 5, last.size() - 1}) {
    EXPECT_EQ(load_files({whole + last.substr(0, size)}), "") << size;
    ASSERT_EQ(run({"MGET", "a", "b"}), array({bulk("1"), bulk("1")})) << size;
  }
  EXPECT_EQ(load_files({whole + transaction}), "");
  EXPECT_EQ(load_files({whole + transaction + last.substr(0, 9)}), "");
  EXPECT_EQ(run({"MGET", "a", "b"}), array({bulk("1"), bulk("1")}));
  for (const std::string& end : {transaction, last.substr(0, 9)}) {
    EXPECT_THAT(load_files({whole + end}, true, false), HasSubstr("'aof-load-truncated no'"));
    EXPECT_THAT(load_files({whole + end, ""}), HasSubstr("is not the last file"));
  }
}

TEST_P(FileLoad, SaysWhereAFileIsDamaged) {
  const std::string whole = encoded({{"SET", "a", "1"}});
  EXPECT_EQ(load_files({whole + "SET a 2\r\n"}),
            "'/data/0': byte " + std::to_string(whole.size()) + ": no command begins here");
  EXPECT_THAT(load_files({whole + "*1\r\n?3\r\nSET\r\n"}), HasSubstr("expected '$'"));
  EXPECT_THAT(load_files({whole + "*0\r\n"}), HasSubstr("a command without a name"));
}

TEST_P(FileLoad, BeginsAnewWhatWasCutOff) {
  const std::string library = "#!lua name=l\nredis.register_function('f', function() return 1 end)";
  const std::string file =
      encoded({{"FUNCTION", "LOAD", library}, {"INCR", "n"}, {"RPUSH", "l", "x"}});
  EXPECT_EQ(load_files({file}), "");
  EXPECT_EQ(load_files({file}, true, true, true), "");
  EXPECT_EQ(run({"GET", "n"}), bulk("1"));
  EXPECT_EQ(run({"LLEN", "l"}), integer(1));
  EXPECT_EQ(run({"FCALL", "f", "0"}), integer(1));
}

}  // namespace
}  // namespace quorate::redis
