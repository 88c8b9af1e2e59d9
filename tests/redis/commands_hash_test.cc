// Hashes beyond what redis-compat/replies/hashes.txt compares with Redis: the expiry of fields,
// large hashes, restarts. Replies are those of Redis 8.8.
#include <algorithm>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <set>
#include <string>

#include "redis/command_harness.h"
#include "redis/reply_text.h"

namespace quorate::redis {
namespace {

// Parameter: shards.
class HashCommands : public testing::TestWithParam<unsigned> {
 protected:
  std::string run(const Words& words) { return harness_.run(words); }
  // The elements of an array of integers, as words.
  std::string codes(const Words& words) {
    std::string text = run(words);
    text.erase(0, text.find('\n') + 1);
    std::erase_if(text, [](char c) { return c == '\r' || c == ':'; });
    for (char& c : text) c = c == '\n' ? ' ' : c;
    return text;
  }

  CommandHarness harness_{{.shards = GetParam()}};
};

INSTANTIATE_TEST_SUITE_P(Shards, HashCommands, testing::Values(1u, 3u));

TEST_P(HashCommands, SmallOnesKeepTheOrderOfTheirFields) {
  run({"HSET", "h", "name", "Ann", "mail", "a@b", "age", "40"});
  run({"HSET", "h", "name", "a much longer name than before"});
  run({"HINCRBY", "h", "age", "1"});
  run({"HSET", "h", "mail", ""});
  run({"HSET", "h", "town", "Ulm"});
  const std::string fields = array({bulk("name"), bulk("mail"), bulk("age"), bulk("town")});
  EXPECT_EQ(run({"HKEYS", "h"}), fields);
  harness_.restart();
  EXPECT_EQ(run({"HKEYS", "h"}), fields);
  EXPECT_EQ(run({"HVALS", "h"}),
            array({bulk("a much longer name than before"), bulk(""), bulk("41"), bulk("Ulm")}));
}

// Those that have expired are removed from a large hash now and then only.
TEST_P(HashCommands, LargeOnesShowNoFieldThatHasExpired) {
  Words set{"HSET", "h"}, expire{"HPEXPIRE", "h", "600", "FIELDS", "1998"};
  for (int i = 0; i < 2000; ++i) set.insert(set.end(), {"f" + std::to_string(i), "100"});
  ASSERT_EQ(run(set), integer(2000));
  for (int i = 1; i < 1999; ++i) expire.push_back("f" + std::to_string(i));
  run({"HPEXPIRE", "h", "300", "FIELDS", "1", "f0"});
  run(expire);
  harness_.advance_ms(400);
  EXPECT_EQ(run({"HLEN", "h"}), integer(1999));
  harness_.advance_ms(300);
  EXPECT_EQ(run({"HKEYS", "h"}), array({bulk("f1999")}));
  EXPECT_EQ(run({"HRANDFIELD", "h", "10"}), array({bulk("f1999")}));
  EXPECT_EQ(run({"HRANDFIELD", "h", "-2"}), array({bulk("f1999"), bulk("f1999")}));
  EXPECT_EQ(run({"HINCRBY", "h", "f1", "1"}), integer(1));
  EXPECT_EQ(run({"HGET", "h", "f1"}), bulk("1"));
}

TEST_P(HashCommands, FieldsMayBeLarge) {
  const std::string large(70'000, 'l');
  ASSERT_EQ(run({"HSET", "h", "a", large, "b", "x", "c", large, "d", "y"}), integer(4));
  harness_.restart();
  EXPECT_EQ(run({"HMGET", "h", "a", "b", "c", "d"}),
            array({bulk(large), bulk("x"), bulk(large), bulk("y")}));
}

TEST_P(HashCommands, FieldsExpireOneByOne) {
  run({"HSET", "h", "a", "1", "b", "2", "c", "3"});
  EXPECT_EQ(codes({"HPEXPIRE", "h", "100", "FIELDS", "2", "a", "none"}), "1 -2 ");
  EXPECT_EQ(codes({"HPTTL", "h", "FIELDS", "3", "a", "b", "none"}), "100 -1 -2 ");
  EXPECT_EQ(codes({"HTTL", "h", "FIELDS", "1", "a"}), "1 ");
  harness_.advance_ms(99);
  EXPECT_EQ(run({"HGET", "h", "a"}), bulk("1"));
  harness_.advance_ms(1);
  EXPECT_EQ(run({"HGET", "h", "a"}), kNull);
  EXPECT_EQ(run({"HLEN", "h"}), integer(2));
  EXPECT_EQ(run({"HEXISTS", "h", "a"}), integer(0));
  EXPECT_EQ(codes({"HPEXPIRE", "h", "0", "FIELDS", "2", "b", "c"}), "2 2 ");
  EXPECT_EQ(run({"EXISTS", "h"}), integer(0)) << "no field is left";
}

TEST_P(HashCommands, ConditionsOfHexpire) {
  run({"HSET", "h", "a", "1", "b", "2"});
  EXPECT_EQ(codes({"HEXPIRE", "h", "100", "XX", "FIELDS", "1", "a"}), "0 ");
  EXPECT_EQ(codes({"HEXPIRE", "h", "100", "GT", "FIELDS", "1", "a"}), "0 ");
  EXPECT_EQ(codes({"HEXPIRE", "h", "100", "NX", "FIELDS", "1", "a"}), "1 ");
  EXPECT_EQ(codes({"HEXPIRE", "h", "200", "NX", "FIELDS", "1", "a"}), "0 ");
  EXPECT_EQ(codes({"HEXPIRE", "h", "200", "LT", "FIELDS", "2", "a", "b"}), "0 1 ");
  EXPECT_EQ(codes({"HEXPIRE", "h", "300", "GT", "FIELDS", "1", "a"}), "1 ");
  EXPECT_EQ(codes({"HPERSIST", "h", "FIELDS", "3", "a", "a", "none"}), "1 -1 -2 ");
  EXPECT_EQ(codes({"HEXPIREAT", "h", "1", "FIELDS", "1", "a"}), "2 ");
  EXPECT_EQ(codes({"HEXPIRE", "none", "1", "FIELDS", "2", "a", "b"}), "-2 -2 ");
}

TEST_P(HashCommands, WrongArgumentsOfHexpire) {
  run({"HSET", "h", "a", "1"});
  run({"SET", "s", "text"});
  EXPECT_THAT(run({"HEXPIRE", "h", "x", "FIELDS", "1", "a"}), testing::HasSubstr("not an integer"));
  EXPECT_THAT(run({"HEXPIRE", "h", "-1", "FIELDS", "1", "a"}), testing::HasSubstr("must be >= 0"));
  EXPECT_THAT(run({"HEXPIRE", "h", "9223372036854775807", "FIELDS", "1", "a"}),
              testing::HasSubstr("invalid expire time in 'hexpire'"));
  EXPECT_THAT(run({"HEXPIRE", "h", "1", "WORDS", "1", "a"}),
              testing::HasSubstr("unknown argument: WORDS"));
  EXPECT_THAT(run({"HEXPIRE", "h", "1", "FIELDS", "0", "a"}), testing::HasSubstr("greater than 0"));
  EXPECT_THAT(run({"HEXPIRE", "h", "1", "FIELDS", "2", "a"}),
              testing::HasSubstr("wrong number of arguments"));
  EXPECT_THAT(run({"HEXPIRE", "s", "1", "FIELDS", "1", "a"}), testing::StartsWith("-WRONGTYPE"));
  EXPECT_EQ(run({"HGET", "h", "a"}), bulk("1"));
}

TEST_P(HashCommands, SetAndGetWithExpiry) {
  EXPECT_EQ(run({"HSETEX", "h", "EX", "10", "FIELDS", "2", "a", "1", "b", "2"}), integer(1));
  EXPECT_EQ(codes({"HTTL", "h", "FIELDS", "2", "a", "b"}), "10 10 ");
  EXPECT_EQ(run({"HSETEX", "h", "FNX", "FIELDS", "2", "a", "9", "c", "9"}), integer(0));
  EXPECT_EQ(run({"HSETEX", "h", "FXX", "KEEPTTL", "FIELDS", "1", "a", "3"}), integer(1));
  EXPECT_EQ(codes({"HTTL", "h", "FIELDS", "1", "a"}), "10 ");
  EXPECT_EQ(run({"HGETEX", "h", "PERSIST", "FIELDS", "2", "a", "z"}), "*2\r\n" + bulk("3") + kNull);
  EXPECT_EQ(codes({"HTTL", "h", "FIELDS", "1", "a"}), "-1 ");
  EXPECT_EQ(run({"HSET", "h", "b", "4"}), integer(0));
  EXPECT_EQ(codes({"HTTL", "h", "FIELDS", "1", "b"}), "-1 ") << "HSET takes the expiry away";
  EXPECT_EQ(run({"HGETDEL", "h", "FIELDS", "3", "a", "b", "z"}),
            "*3\r\n" + bulk("3") + bulk("4") + kNull);
  EXPECT_EQ(run({"EXISTS", "h"}), integer(0));
  EXPECT_EQ(run({"HGETEX", "h", "EX", "1", "PERSIST", "FIELDS", "1", "a"}),
            "-ERR Only one of EX, PX, EXAT, PXAT or PERSIST arguments can be specified\r\n");
}

TEST_P(HashCommands, AnIncrementKeepsTheExpiryAndBeginsAnewBehindIt) {
  run({"HSET", "h", "n", "5", "other", "x"});
  run({"HPEXPIRE", "h", "100", "FIELDS", "1", "n"});
  EXPECT_EQ(run({"HINCRBY", "h", "n", "1"}), integer(6));
  EXPECT_EQ(codes({"HPTTL", "h", "FIELDS", "1", "n"}), "100 ");
  harness_.advance_ms(100);
  EXPECT_EQ(run({"HINCRBY", "h", "n", "1"}), integer(1));
  EXPECT_EQ(codes({"HPTTL", "h", "FIELDS", "1", "n"}), "-1 ");
}

TEST_P(HashCommands, ScansGiveSmallCollectionsWholeAndInTheirOrder) {
  run({"HSET", "h", "name", "Ann", "mail", "a@b", "age", "40"});
  run({"SADD", "s", "x", "b", "y", "a"});
  run({"ZADD", "z", "3", "c", "1", "z", "2", "m"});
  for (int start = 0; start < 2; ++start) {
    const std::string whole = "*2\r\n" + bulk("0");
    EXPECT_EQ(run({"HSCAN", "h", "0", "COUNT", "1"}), whole + run({"HGETALL", "h"}));
    EXPECT_EQ(run({"SSCAN", "s", "0", "COUNT", "1"}), whole + run({"SMEMBERS", "s"}));
    EXPECT_EQ(run({"ZSCAN", "z", "0", "COUNT", "1"}),
              whole + run({"ZRANGE", "z", "0", "-1", "WITHSCORES"}));
    harness_.restart();
  }
}

// As those that Redis does not keep in one piece.
TEST_P(HashCommands, ScansOfLongFieldsRespectTheCount) {
  Words set{"HSET", "h"};
  for (int i = 0; i < 100; ++i)
    set.insert(set.end(), {std::string(70, 'f') + std::to_string(i), ""});
  ASSERT_EQ(run(set), integer(100));
  const std::string reply = run({"HSCAN", "h", "0", "COUNT", "10", "NOVALUES"});
  EXPECT_EQ(std::ranges::count(reply, 'f'), 10 * 70);
}

TEST_P(HashCommands, ScanMeetsEveryFieldOfALargeHash) {
  constexpr int kFields = 3000;
  for (int i = 0; i < kFields; i += 10) {
    Words words = {"HSET", "h"};
    for (int j = i; j < i + 10; ++j) {
      words.insert(words.end(), {"f" + std::to_string(j), std::to_string(j)});
    }
    EXPECT_EQ(run(words), integer(10));
  }
  std::set<std::string> met;
  std::string cursor = "0";
  int calls = 0;
  do {
    const std::string reply = run({"HSCAN", "h", cursor, "COUNT", "100", "NOVALUES"});
    size_t at = reply.find("\r\n", 4) + 2;
    cursor = reply.substr(at, reply.find('\r', at) - at);
    for (at = reply.find("\r\nf"); at != std::string::npos; at = reply.find("\r\nf", at + 1)) {
      met.insert(reply.substr(at + 2, reply.find('\r', at + 2) - at - 2));
    }
    ++calls;
  } while (cursor != "0" && calls < kFields);
  EXPECT_EQ(met.size(), kFields);
  EXPECT_GT(calls, 20);
  EXPECT_EQ(run({"HLEN", "h"}), integer(kFields));
}

TEST_P(HashCommands, SurviveARestart) {
  run({"HSET", "h", "a", "1", "b", "2"});
  run({"HINCRBY", "h", "n", "7"});
  run({"EXPIRE", "h", "1000"});
  run({"HEXPIRE", "h", "500", "FIELDS", "1", "b"});
  harness_.restart();
  EXPECT_EQ(run({"HMGET", "h", "a", "b", "n", "none"}),
            "*4\r\n" + bulk("1") + bulk("2") + bulk("7") + kNull);
  EXPECT_EQ(run({"TTL", "h"}), integer(1000));
  EXPECT_EQ(codes({"HTTL", "h", "FIELDS", "2", "a", "b"}), "-1 500 ");
  EXPECT_EQ(run({"TYPE", "h"}), "+hash\r\n");
  EXPECT_EQ(run({"HDEL", "h", "a", "b", "n"}), integer(3));
  harness_.restart();
  EXPECT_EQ(run({"EXISTS", "h"}), integer(0));
}

}  // namespace
}  // namespace quorate::redis
