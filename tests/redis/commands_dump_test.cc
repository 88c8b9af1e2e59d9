// DUMP and RESTORE beyond what redis-compat/replies/dump.txt compares with Redis.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <string>

#include "quorate/rdb/dump_payload.h"

#include "redis/command_harness.h"
#include "redis/rdb_text.h"
#include "redis/redis_dumps.h"
#include "redis/reply_text.h"

namespace quorate::redis {
namespace {

const std::string kBadData = error("ERR Bad data format");

// Parameter: shards.
class DumpCommands : public testing::TestWithParam<unsigned> {
 protected:
  std::string run(const Words& words) { return harness_.run(words); }
  // The bytes in a reply.
  std::string dump(const std::string& key) {
    const std::string reply = run({"DUMP", key});
    const size_t begin = reply.find('\n') + 1;
    return reply.substr(begin, reply.size() - begin - 2);
  }
  std::string sealed(std::string_view value) { return seal_payload(std::string(value)); }

  CommandHarness harness_{{.shards = GetParam()}};
};

INSTANTIATE_TEST_SUITE_P(Shards, DumpCommands, testing::Values(1u, 3u));

TEST_P(DumpCommands, RestoreWhatWasDumped) {
  run({"SET", "text", "a\r\nb"});
  run({"INCRBY", "number", "300"});
  run({"HSET", "hash", "a", "1", "b", std::string(1000, 'b'), "", ""});
  run({"EXPIRE", "hash", "100"});
  for (const std::string key : {"text", "number", "hash"}) {
    EXPECT_EQ(run({"RESTORE", "copy-" + key, "0", dump(key)}), kOk);
  }
  EXPECT_EQ(run({"GET", "copy-text"}), bulk("a\r\nb"));
  EXPECT_EQ(run({"INCR", "copy-number"}), integer(301));
  EXPECT_EQ(run({"HGETALL", "copy-hash"}), run({"HGETALL", "hash"}));
  EXPECT_EQ(run({"TTL", "copy-hash"}), integer(-1));
  harness_.restart();
  EXPECT_EQ(run({"HGET", "copy-hash", "b"}), bulk(std::string(1000, 'b')));
  EXPECT_EQ(run({"DUMP", "none"}), kNull);
}

TEST_P(DumpCommands, RestoreWhatValkeyDumped) {
  EXPECT_EQ(run({"RESTORE", "h", "0", from_hex(kValkeyHash)}), kOk);
  EXPECT_EQ(run({"HMGET", "h", "a", "b"}), array({bulk("1"), bulk("long-value")}));
  EXPECT_EQ(run({"HPEXPIRETIME", "h", "FIELDS", "2", "a", "b"}),
            array({integer(-1), integer(4102444800000)}));
}

TEST_P(DumpCommands, KeepTheExpiryOfFields) {
  run({"HSET", "h", "a", "1", "b", "2", "c", "3", "d", "4"});
  run({"HPEXPIRE", "h", "1000", "FIELDS", "1", "a"});
  run({"HPEXPIRE", "h", "5000", "FIELDS", "1", "b"});
  run({"HPEXPIRE", "h", "9000", "FIELDS", "1", "c"});
  harness_.advance_ms(2000);
  const std::string payload = dump("h");
  EXPECT_EQ(payload.front(), '\x18');
  harness_.advance_ms(4000);
  EXPECT_EQ(run({"RESTORE", "copy", "0", payload}), kOk);
  EXPECT_EQ(run({"HLEN", "copy"}), integer(2));
  EXPECT_EQ(run({"HEXPIRETIME", "copy", "FIELDS", "2", "c", "d"}),
            run({"HEXPIRETIME", "h", "FIELDS", "2", "c", "d"}));
  harness_.advance_ms(4000);
  EXPECT_EQ(dump("h").front(), '\x04');  // nothing in it expires any more
  EXPECT_EQ(run({"HGETALL", "copy"}), array({bulk("d"), bulk("4")}));
}

TEST_P(DumpCommands, GiveAKeyAsFilesHaveIt) {
  run({"SET", "k", "v"});
  EXPECT_EQ(run({"DYN.DUMP", "k"}), bulk(std::string_view("\0\1k\1v", 5)));
  run({"PEXPIREAT", "k", "99999999999999"});
  EXPECT_EQ(run({"DYN.DUMP", "k"}),
            bulk(std::string_view("\xFC\xFF\x3F\x7A\x10\xF3\x5A\0\0\0\1k\1v", 14)));
  EXPECT_EQ(run({"DYN.DUMP", "none"}), kNull);
}

TEST_P(DumpCommands, ReplaceKeysOfAnyType) {
  run({"SET", "text", "t"});
  run({"HSET", "hash", "f", "v"});
  const std::string text = dump("text"), hash = dump("hash");
  EXPECT_EQ(run({"RESTORE", "text", "0", hash}), error("BUSYKEY Target key name already exists."));
  EXPECT_EQ(run({"RESTORE", "text", "5000", hash, "REPLACE"}), kOk);
  EXPECT_EQ(run({"HGETALL", "text"}), array({bulk("f"), bulk("v")}));
  EXPECT_EQ(run({"TTL", "text"}), integer(5));
  EXPECT_EQ(run({"HSET", "hash", "more", "1"}), integer(1));
  EXPECT_EQ(run({"RESTORE", "hash", "0", hash, "REPLACE"}), kOk);
  EXPECT_EQ(run({"HLEN", "hash"}), integer(1));
  EXPECT_EQ(run({"RESTORE", "hash", "0", text, "REPLACE"}), kOk);
  EXPECT_EQ(run({"GET", "hash"}), bulk("t"));
  // A moment that is past: the key goes.
  EXPECT_EQ(run({"RESTORE", "hash", "1", text, "REPLACE", "ABSTTL"}), kOk);
  EXPECT_EQ(run({"EXISTS", "hash"}), integer(0));
}

TEST_P(DumpCommands, RefuseDamagedValuesAndKeepTheKey) {
  run({"SET", "k", "kept"});
  const auto refused = [&](std::string_view value) {
    EXPECT_EQ(run({"RESTORE", "k", "0", sealed(value), "REPLACE"}), kBadData) << value;
  };
  refused(from_hex("000561"));                // a text that is cut
  refused(from_hex("0400"));                  // an empty hash
  refused(from_hex("04020161016201610163"));  // a field twice
  refused(from_hex("0701610000"));            // of a module
  refused(from_hex("c8"));
  EXPECT_EQ(run({"GET", "k"}), bulk("kept"));
  EXPECT_EQ(run({"RESTORE", "k", "0", "text", "REPLACE"}),
            error("ERR DUMP payload version or checksum are wrong"));
}

TEST_P(DumpCommands, TakeWhatRedisDumped) {
  for (const RedisDump& dump : kRedisDumps) {
    const bool is_hash = dump.value.starts_with("hash");
    if (!is_hash && !dump.value.starts_with("string")) continue;
    EXPECT_EQ(run({"RESTORE", "k", "0", from_hex(dump.payload), "REPLACE"}), kOk) << dump.made_by;
    EXPECT_EQ(run({"TYPE", "k"}), is_hash ? "+hash\r\n" : "+string\r\n");
  }
  EXPECT_EQ(run({"HLEN", "k"}), integer(4));
}

TEST_P(DumpCommands, SetWhenTheKeyWasUsed) {
  run({"SET", "source", "v"});
  const std::string payload = dump("source");
  EXPECT_EQ(run({"RESTORE", "k", "0", payload, "IDLETIME", "1000"}), kOk);
  EXPECT_EQ(run({"OBJECT", "IDLETIME", "k"}), integer(1000));
  EXPECT_EQ(run({"RESTORE", "k", "0", payload, "REPLACE", "IDLETIME", "999999999999"}), kOk);
  EXPECT_EQ(run({"OBJECT", "IDLETIME", "k"}), integer(8'388'607)) << "97 days";
  EXPECT_EQ(run({"RESTORE", "k", "0", payload, "REPLACE", "FREQ", "100"}), kOk);
  EXPECT_EQ(run({"OBJECT", "IDLETIME", "k"}), integer(0));
}

}  // namespace
}  // namespace quorate::redis
