// What a load learns about the server that has written a file, and dumps for such a server.
#include <algorithm>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <map>
#include <optional>
#include <string>

#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/rdb/rdb_file.h"
#include "quorate/rdb/rdb_module.h"
#include "quorate/session/internal/dump_client.h"
#include "quorate/session/internal/file_load.h"
#include "quorate/session/session_table.h"
#include "quorate/snapshot/snapshot_messages.h"

#include "redis/command_harness.h"
#include "redis/rdb_text.h"
#include "redis/redis_dumps.h"
#include "simulator/sim_file_system.h"

namespace quorate::redis {
namespace {

using testing::HasSubstr;

TEST(RdbOriginWord, NamesOnlyKnownVersions) {
  for (const char* const word : {"redis-7", "redis-17", "valkey-11", "valkey-80"}) {
    EXPECT_EQ(RdbOrigin::of_word(word).value_or(RdbOrigin()).word(), word);
  }
  for (const char* const word :
       {"", "10", "redis-", "redis-0", "redis-18", "redis-80", "redis-010", "redis-9 ", "x-9"}) {
    EXPECT_FALSE(RdbOrigin::of_word(word)) << word;
  }
}

TEST(RdbOriginWord, ExtendsASnapshotRequestUnlessItIsTheDefault) {
  SnapshotRequest request{.step = SnapshotRequest::Step::prepare};
  const std::string plain = wire::encode(request);
  request.origin = {RdbDialect::valkey, 80};
  EXPECT_EQ(wire::encode(request), plain + "valkey-80");
  EXPECT_EQ(wire::decode<SnapshotRequest>(wire::encode(request)).value().origin, request.origin);
  EXPECT_EQ(wire::decode<SnapshotRequest>(plain).value().origin, RdbOrigin());
  EXPECT_FALSE(wire::decode<SnapshotRequest>(plain + "valkey-99"));
}

// Parameter: the size from which a collection is written in pieces.
class DumpOrigin : public testing::TestWithParam<size_t> {
 protected:
  static constexpr int kElements = 200;

  void SetUp() override {
    ASSERT_TRUE(files_.make_directory("/data"));
    for (unsigned shard = 0; shard < 2; ++shard) {
      harness_.engine(shard).store().settings().large_collection_bytes = GetParam();
    }
  }
  std::string run(const Words& words) { return harness_.run(words); }
  // Runs the command for many elements. Each "#" becomes the element's number.
  void fill(const Words& command) {
    for (int i = 1; i <= kElements; ++i) {
      Words words = command;
      std::ranges::replace(words, std::string("#"), std::to_string(i));
      ASSERT_FALSE(run(words).starts_with('-'));
    }
  }
  void add_expiring_hash() {
    fill({"HSET", "hash", "#", "value"});
    run({"HPEXPIREAT", "hash", "4102444800000", "FIELDS", "1", "7"});
  }

  // Returns the file, or the error. An empty word stands for no origin.
  std::string save(std::string_view origin) {
    files_.put("/data/saved", "");
    std::optional<runtime::Status> saved;
    ShardEngine& engine = harness_.engine();
    engine.loop().post([&] {
      engine.sessions().open(
          make_dump_saver(
              engine, engine.snapshots(), engine.functions(), engine.loop(),
              files_.open("/data/saved", runtime::OpenMode::create).value(), DumpFor::tool,
              [&](runtime::Status status) { saved = std::move(status); },
              RdbOrigin::of_word(origin)),
          ++client_id_, InternalClient::sees_stored);
    });
    harness_.run_until([&] { return saved.has_value(); });
    harness_.settle();
    return saved.value() ? *runtime::read_file(files_, "/data/saved") : saved->error().message;
  }
  std::string head(std::string_view origin) { return save(origin).substr(0, 9); }
  RdbEncoding first_encoding(std::string_view origin) {
    const size_t bytes = save(origin).size();
    const auto file = files_.open("/data/saved", runtime::OpenMode::read_only).value();
    return RdbFileReader(*file, bytes).next().value().value().encoding;
  }

  runtime::Result<LoadedFiles> load(const std::string& bytes, bool append_only = false) {
    files_.put("/data/loaded", bytes);
    SourceFiles source{.files = {}, .append_only = append_only, .begun = true};
    source.files.push_back(
        {"loaded", *files_.open("/data/loaded", runtime::OpenMode::read_only), bytes.size()});
    std::optional<runtime::Result<LoadedFiles>> ended;
    harness_.engine().loop().post([&] {
      LoadHandler handler{[](uint64_t) {},
                          [&](const runtime::Result<LoadedFiles>& loaded) { ended = loaded; }};
      harness_.engine().sessions().open(
          make_file_loader(harness_.engine(), std::move(source), std::move(handler)), ++client_id_,
          InternalClient::yes);
    });
    harness_.run_until([&] { return ended.has_value(); });
    harness_.settle();
    return ended.value();
  }
  std::string origin_of(const std::string& bytes, bool append_only = false) {
    const std::optional<RdbOrigin> origin = load(bytes, append_only).value().origin;
    return origin ? origin->word() : "none";
  }

  static std::string file_with(std::string_view head, std::string_view parts) {
    return std::string(head).append(parts) + '\xff' + std::string(8, '\0');
  }
  // `count` is the only field of the data.
  static std::string module_data(std::string_view type, uint64_t count) {
    RdbOutput output;
    output.byte(247);
    for (const uint64_t number : {module_type_id(type), 2ul, 1ul, 2ul, count, 0ul}) {
      output.length(number);
    }
    return output.take();
  }

  sim::SimFileSystem files_{1};
  CommandHarness harness_{{.shards = 2}};
  uint64_t client_id_ = 1'000'000;
};

INSTANTIATE_TEST_SUITE_P(Sizes, DumpOrigin, testing::Values(1000, 1 << 20));

TEST_P(DumpOrigin, ALoadTellsWhoWroteTheFile) {
  EXPECT_EQ(origin_of(from_hex(kRedisFile)), "redis-10");
  EXPECT_EQ(origin_of(from_hex(kValkeyFile)), "valkey-80");
  const std::string valkey8 = file_with("REDIS0011",
                                        "\xfa\x0avalkey-ver\x05"
                                        "8.1.0");
  const std::string command = "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n";
  EXPECT_EQ(origin_of(valkey8 + command, true), "valkey-11");
  EXPECT_EQ(origin_of(command, true), "none");
  for (const char* const word : {"redis-6", "redis-9", "redis-14", "valkey-11", "valkey-80"}) {
    EXPECT_EQ(origin_of(save(word)), word);
  }
}

TEST_P(DumpOrigin, ALoadNamesWhatItDoesNotKeep) {
  EXPECT_EQ(load(from_hex(kRedisFile)).value().omitted, "");
  const std::string unused = module_data("graphdata", 0) + module_data("ft_index0", 0);
  EXPECT_EQ(load(file_with("REDIS0010", unused)).value().omitted, "");
  const std::string metadata = from_hex(
      "f3016b6d6574020500"
      "00016b0176");
  EXPECT_EQ(load(file_with("REDIS0014", module_data("scdtype00", 1) + metadata)).value().omitted,
            "data of the module type scdtype00, metadata that modules have attached to keys");
}

TEST_P(DumpOrigin, ALoadNamesIndexesThatItCannotSaveForTheirModule) {
  // RediSearch's index "i" with the numeric field "n".
  const ModuleValue::Field fields[] = {1ul, 1ul, "i", 0ul, 1ul, "n", 0ul, 2ul, 0ul, 0ul, "HASH",
                                       1ul, "",  0ul, 0ul, 0ul, 0ul, 1.0, 0ul, 0ul, 0ul};
  RdbOutput any_value, head;
  write_module_value(any_value, {ValueType::json, 0, {std::begin(fields), std::end(fields)}});
  head.byte(247);
  head.length(module_type_id("ft_index0") + 22);
  const size_t id_bytes = head.size() - 1;
  const std::string file = file_with("REDIS0011", head.take() + any_value.take().substr(id_bytes));
  EXPECT_EQ(load(file).value().omitted, "search indexes in the format of their module");
  EXPECT_THAT(run({"FT._LIST"}), HasSubstr("i\r\n"));
  EXPECT_EQ(load(save("redis-11")).value().omitted, "");
}

TEST_P(DumpOrigin, AnUnknownVersionOfAKnownTypeFailsTheLoad) {
  const auto file_with_key = [](uint64_t id) {
    RdbOutput output;
    begin_key(output, {.name = "k", .encoding = RdbEncoding::module});
    output.length(id);
    output.length(0);
    return file_with("REDIS0010", output.take());
  };
  EXPECT_EQ(load(file_with_key(module_type_id("graphdata") + 10)).value().module_keys, 1u);
  const auto loaded = load(file_with_key(module_type_id("TSDB-TYPE") + 10));
  ASSERT_FALSE(loaded);
  EXPECT_THAT(loaded.error().message,
              HasSubstr("\"k\" cannot be read: its type TSDB-TYPE has the unknown version 10"));
}

TEST_P(DumpOrigin, TheVersionRisesOnlyAsFarAsTheKeysNeed) {
  fill({"ZADD", "zset", "#", "#"});
  run({"ZADD", "zset", "-inf", "lowest", "0.1", "tenth"});
  const std::string members = run({"ZRANGE", "zset", "0", "-1", "WITHSCORES"});
  EXPECT_EQ(first_encoding("redis-7"), RdbEncoding::sorted_set_ascii);
  EXPECT_EQ(origin_of(save("redis-7")), "redis-7");
  EXPECT_EQ(run({"ZRANGE", "zset", "0", "-1", "WITHSCORES"}), members);
  fill({"XADD", "stream", "#", "field", "value"});
  EXPECT_EQ(origin_of(save("redis-7")), "redis-9");
  run({"FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() end)"});
  EXPECT_EQ(origin_of(save("redis-9")), "redis-10");
  EXPECT_EQ(head("valkey-11"), "REDIS0011");
  add_expiring_hash();
  EXPECT_EQ(origin_of(save("redis-10")), "redis-12");
  EXPECT_EQ(head("redis-13"), "REDIS0013");
  EXPECT_EQ(head("valkey-11"), "VALKEY080");
  run({"ARSET", "array", "0", "value"});
  EXPECT_EQ(origin_of(save("redis-12")), "redis-14");
  EXPECT_THAT(save("valkey-80"), HasSubstr("the key \"array\" has a type that Valkey lacks"));
  EXPECT_EQ(head(""), "REDIS0010");
}

TEST_P(DumpOrigin, ValkeyGetsItsOwnEncodingOfExpiringFields) {
  add_expiring_hash();
  EXPECT_EQ(first_encoding("valkey-80"), RdbEncoding::hash_expiring_valkey);
  run({"JSON.SET", "document", "$", "1"});
  EngineSettings settings;
  settings.dumps_module_keys = false;
  harness_.apply(settings);
  EXPECT_EQ(load(save("valkey-11")).value().keys, 1u);
  EXPECT_EQ(run({"HLEN", "hash"}), ":200\r\n");
  EXPECT_EQ(run({"HPEXPIRETIME", "hash", "FIELDS", "2", "7", "8"}),
            "*2\r\n:4102444800000\r\n:-1\r\n");
}

TEST_P(DumpOrigin, AStreamKeepsWhatTheVersionCanHold) {
  fill({"XADD", "stream", "IDMP", "#", "first", "*", "field", "value"});
  const Words again{"XADD", "stream", "IDMP", "7", "second", "*", "field", "value"};
  const std::string id = run(again);
  run({"XGROUP", "CREATE", "stream", "group", "0"});
  run({"XGROUP", "CREATECONSUMER", "stream", "group", "idle"});
  run({"XREADGROUP", "GROUP", "group", "busy", "STREAMS", "stream", ">"});
  const std::string entry(ReplyReader(id).bulk());
  ASSERT_EQ(run({"XNACK", "stream", "group", "FAIL", "IDS", "1", entry}), ":1\r\n");
  const std::map<std::string, RdbEncoding> encodings{
      {"", RdbEncoding::stream_2},         {"redis-9", RdbEncoding::stream_1},
      {"redis-12", RdbEncoding::stream_3}, {"valkey-80", RdbEncoding::stream_3},
      {"redis-13", RdbEncoding::stream_4}, {"redis-15", RdbEncoding::stream_5}};
  for (const auto& [word, encoding] : encodings) EXPECT_EQ(first_encoding(word), encoding) << word;

  const std::string info = run({"XINFO", "STREAM", "stream", "FULL", "COUNT", "0"});
  for (const char* const word : {"redis-13", "redis-14"}) {
    ASSERT_TRUE(load(save(word)));
    EXPECT_EQ(run({"XINFO", "STREAM", "stream", "FULL", "COUNT", "0"}), info) << word;
  }
  EXPECT_EQ(run(again), id);
}

}  // namespace
}  // namespace quorate::redis
