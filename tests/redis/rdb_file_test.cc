// Whole RDB files: one that Redis saved, and files that Quorate writes.
#include "quorate/rdb/rdb_file.h"

#include <algorithm>
#include <cerrno>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <string>
#include <vector>

#include "redis/rdb_text.h"
#include "redis/redis_dumps.h"
#include "simulator/sim_file_system.h"

namespace quorate::redis {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

class RdbFile : public testing::Test {
 protected:
  RdbFile() { EXPECT_TRUE(files_.make_directory("/data")); }
  std::unique_ptr<runtime::File> open() {
    return *files_.open("/data/dump.rdb", runtime::OpenMode::create);
  }
  // Each key with its value; an error ends them.
  std::vector<std::string> read(std::string_view bytes) {
    EXPECT_TRUE(runtime::replace_file(files_, "/data/dump.rdb", bytes));
    return read();
  }
  std::vector<std::string> read() {
    const auto file = open();
    RdbFileReader reader(*file, *file->size());
    std::vector<std::string> keys;
    while (true) {
      const auto key = reader.next();
      if (!key) keys.push_back(key.error().message);
      if (!key || !*key) break;
      RdbText text;
      const auto& [db, name, encoding, expiry_ms, idle_s, frequency] = **key;
      if (name == "skipped") continue;
      const bool good = reader.read_value(text).has_value();
      keys.push_back(fmt::format("{} {} at {} idle {} frequency {}: {}", db, name, expiry_ms,
                                 idle_s.value_or(0), frequency.value_or(0),
                                 good ? text.text() : "an error"));
    }
    skipped_ = reader.skipped();
    libraries_ = reader.take_libraries();
    return keys;
  }

  sim::SimFileSystem files_{1};
  RdbFileReader::Skipped skipped_;
  std::vector<std::string> libraries_;
};

TEST_F(RdbFile, ReadsWhatRedisSaved) {
  EXPECT_THAT(read(from_hex(kRedisFile)),
              ElementsAre("0 text at 4102444800000 idle 0 frequency 5: string x*300",
                          "3 numbers at 0 idle 0 frequency 5: list 1, 2, 3,",
                          "3 h at 0 idle 0 frequency 5: hash f=v,"));
  EXPECT_THAT(libraries_, ElementsAre(testing::StartsWith("#!lua name=")));
}

TEST_F(RdbFile, SaysWhereAFileIsDamaged) {
  std::string bytes = from_hex(kRedisFile);
  EXPECT_THAT(read(bytes.substr(0, 200)).back(), HasSubstr("the input ends too early"));
  bytes[22] ^= 1;  // in the version of Redis
  EXPECT_THAT(read(bytes),
              ElementsAre(testing::_, testing::_, testing::_, HasSubstr("the checksum is wrong")));
  EXPECT_THAT(read("REDIS0018"),
              ElementsAre("byte 9: an RDB file of the unknown version 18 of Redis"));
  EXPECT_THAT(read("VALKEY082"),
              ElementsAre("byte 9: an RDB file of the unknown version 82 of Valkey"));
  EXPECT_THAT(read("VALKEY012"), ElementsAre(HasSubstr("unknown version 12 of Valkey")));
  EXPECT_THAT(read("#!/bin/sh, say"), ElementsAre("byte 9: no RDB file"));
  EXPECT_THAT(read(""), ElementsAre("byte 0: the input ends too early"));
}

TEST_F(RdbFile, ReadsWhatValkeySaved) {
  EXPECT_THAT(
      read(from_hex(kValkeyFile)),
      ElementsAre("0 h at 0 idle 0 frequency 0: hash a=1, b=long-value@4102444800000,",
                  "0 text at 0 idle 0 frequency 0: string v",
                  "0 s at 0 idle 0 frequency 0: stream 1-1 f=v, last 1-1 deleted 0-0 added 1"));
}

// From 22 on Redis and Valkey number types, and below 244 other parts, each in their own way.
TEST_F(RdbFile, ReadsTheNumbersOfItsDialect) {
  const std::string text = from_hex("00016b0176"), end("\xff\0\0\0\0\0\0\0\0", 9);
  const auto is_read = ElementsAre("0 k at 0 idle 0 frequency 0: string v");
  // Facts of a module about a key; a template with two fields; a key that stays in memory.
  EXPECT_THAT(read("REDIS0017" +
                   from_hex("f3016b6d65740205"
                            "00") +
                   text + end),
              is_read);
  EXPECT_THAT(read("REDIS0017" +
                   from_hex("f2070201610162"
                            "f1") +
                   text + end),
              is_read);
  // Slots that are on their way.
  EXPECT_THAT(read("VALKEY080" +
                   from_hex("f3036a6f6202010205"
                            "06") +
                   text + end),
              is_read);
  EXPECT_THAT(read("VALKEY081" + from_hex("f2")), ElementsAre(HasSubstr("part 242")));
  const std::string value = from_hex("016b00");
  EXPECT_THAT(read("REDIS0015\x1d" + value),
              ElementsAre(HasSubstr("the key \"k\" cannot be read: a hash with a template")));
  EXPECT_THAT(read("VALKEY081\x17" + value),
              ElementsAre(HasSubstr("the key \"k\" cannot be read: a path hash of Valkey 9.2")));
  EXPECT_THAT(read("VALKEY081\x1c" + value),
              ElementsAre(HasSubstr("the key \"k\" has the unknown type 28 of Valkey")));
  EXPECT_THAT(read("REDIS0015\x40" + value),
              ElementsAre(HasSubstr("the key \"k\" has the unknown type 64")));
}

TEST_F(RdbFile, ReadsNoChecksumWhereRedisWroteNone) {
  std::string bytes = from_hex(kRedisFile);
  bytes.replace(bytes.size() - 8, 8, 8, '\0');
  EXPECT_EQ(read(bytes).size(), 3u);
}

TEST_F(RdbFile, SkipsWhatBelongsToModules) {
  // Data of a module: its id, when, a signed and an unsigned number, a float, a double, a string.
  const std::string data = from_hex(
      "01050205"
      "0300000000"
      "040000000000000000"
      "050161"
      "00");
  const std::string key = from_hex(
                              "07"
                              "016d"
                              "8100000000000000ff") +
                          data;
  const std::string text = from_hex(
      "00"
      "016b"
      "0176");
  const std::string end("\xff\0\0\0\0\0\0\0\0", 9);
  EXPECT_THAT(read("REDIS0009" +
                   from_hex("f7"
                            "8100000000000000ff"
                            "0202") +
                   data + key + text + end),
              ElementsAre("0 k at 0 idle 0 frequency 0: string v"));
  EXPECT_EQ(skipped_.module_keys, 1u);
}

TEST_F(RdbFile, ReadsWhatItWrites) {
  constexpr int kMembers = 100000;
  const std::string large(1 << 20, 'x');
  {
    const auto file = open();
    RdbFileWriter writer(*file);
    RdbOutput first, second;
    begin_key(first, {.name = "text", .encoding = RdbEncoding::string, .idle_s = 100});
    first.text(large);
    begin_key(first, {.name = "skipped", .encoding = RdbEncoding::string});
    first.text(large);
    writer.keys(0, first.take());
    begin_key(second,
              {.name = "set", .encoding = RdbEncoding::set, .expiry_ms = 17, .frequency = 200});
    second.length(kMembers);
    for (int i = 0; i < kMembers; ++i) second.text(std::to_string(i));
    writer.keys(5, second.take());
    RdbOutput third;
    begin_key(third, {.name = "7", .encoding = RdbEncoding::string});
    third.text("");
    writer.keys(5, third.take());
    ASSERT_TRUE(writer.finish());
  }
  const std::vector<std::string> keys = read();
  ASSERT_EQ(keys.size(), 3u);
  EXPECT_EQ(keys[0], "0 text at 0 idle 100 frequency 0: string x*1048576");
  EXPECT_THAT(keys[1], testing::StartsWith("5 set at 17 idle 0 frequency 200: set 0, 1, 10, 100,"));
  EXPECT_EQ(std::ranges::count(keys[1], ','), kMembers);
  EXPECT_EQ(keys[2], "5 7 at 0 idle 0 frequency 0: string ");
}

TEST_F(RdbFile, SaysThatTheDiskIsFull) {
  const auto file = open();
  files_.set_capacity(100'000);
  RdbFileWriter writer(*file);
  for (const char* const name : {"a", "b", "c"}) {
    RdbOutput key;
    begin_key(key, {.name = name, .encoding = RdbEncoding::string});
    key.text(std::string(90'000, 'x'));
    writer.keys(0, key.take());
  }
  const runtime::Status status = writer.finish();
  ASSERT_FALSE(status);
  EXPECT_EQ(status.error().errno_value, ENOSPC);
}

}  // namespace
}  // namespace quorate::redis
