// Large collections are restored, loaded and dumped in pieces.
#include "quorate/session/routing/piece_restore.h"

#include <cstdint>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/rdb/dump_payload.h"
#include "quorate/rdb/rdb_file.h"
#include "quorate/rdb/rdb_reader.h"
#include "quorate/rdb/value_pieces.h"
#include "quorate/session/internal/dump_client.h"
#include "quorate/session/internal/file_load.h"
#include "quorate/session/session_table.h"

#include "redis/command_harness.h"
#include "redis/rdb_text.h"
#include "redis/reply_text.h"
#include "simulator/sim_file_system.h"

namespace quorate::redis {
namespace {

using testing::HasSubstr;
using testing::StartsWith;

constexpr int kLargeElements = 400;
constexpr uint64_t kPieceClientId = 1'000'000;

// Parameter: shards.
class Pieces : public testing::TestWithParam<unsigned> {
 protected:
  void SetUp() override {
    ASSERT_TRUE(files_.make_directory("/data"));
    for (unsigned shard = 0; shard < GetParam(); ++shard) {
      harness_.engine(shard).store().settings().large_collection_bytes = 1000;
    }
    Words list{"RPUSH", "list"}, set{"SADD", "set"}, hash{"HSET", "hash"}, zset{"ZADD", "zset"};
    for (int i = 1; i <= kLargeElements; ++i) {
      const std::string number = std::to_string(i), name = "name" + number;
      list.push_back(name);
      set.push_back(name);
      hash.insert(hash.end(), {name, number});
      zset.insert(zset.end(), {number + ".5", name});
      run({"XADD", "stream", number + "-1", "field", name});
    }
    for (const Words& words : {list, set, hash, zset}) run(words);
    hash[1] = "expiring";
    run(hash);
    run({"HEXPIRE", "expiring", "5000", "FIELDS", "2", "name7", "name300"});
    run({"XGROUP", "CREATE", "stream", "busy", "0"});
    run({"XGROUP", "CREATE", "stream", "idle", "$"});
    run({"XREADGROUP", "GROUP", "busy", "ann", "COUNT", "30", "STREAMS", "stream", ">"});
    run({"XREADGROUP", "GROUP", "busy", "bob", "COUNT", "50", "STREAMS", "stream", ">"});
    run({"XDEL", "stream", "5-1", "400-1"});
  }

  std::string run(const Words& words) { return harness_.run(words); }
  std::string dump(const std::string& key) {
    return std::string(ReplyReader(run({"DUMP", key})).bulk());
  }
  std::string text_of(const std::string& key) {
    const std::string payload = dump(key);
    RdbInput input(payload);
    RdbText text;
    read_value(input, static_cast<RdbEncoding>(input.byte()), text);
    return text.text();
  }
  std::map<std::string, std::string> texts() {
    std::map<std::string, std::string> all;
    for (const std::string& key : keys_) all[key] = text_of(key);
    return all;
  }
  static std::string piece(RdbEncoding encoding, const Words& elements) {
    RdbOutput output;
    output.encoding(encoding);
    output.length(elements.size());
    for (const std::string& element : elements) output.text(element);
    return seal_payload(output.take());
  }
  uint64_t pieces_run() {
    const std::string_view name[] = {"dyn.restore"};
    uint64_t calls = 0;
    for (unsigned shard = 0; shard < GetParam(); ++shard) {
      calls += harness_.engine(shard).statistics().calls[harness_.commands().find(name)->id];
    }
    return calls;
  }

  void begin_save() {
    harness_.engine().loop().post([this] {
      ShardEngine& engine = harness_.engine();
      engine.sessions().open(
          make_dump_saver(engine, engine.snapshots(), engine.functions(), engine.loop(),
                          files_.open(path_, runtime::OpenMode::create_new).value(), DumpFor::tool,
                          [this](runtime::Status status) { saved_ = std::move(status); }),
          kPieceClientId, InternalClient::sees_stored);
    });
  }
  std::string saved_file() {
    EXPECT_TRUE(harness_.run_until([this] { return saved_.has_value(); }));
    EXPECT_TRUE(saved_.value_or(runtime::fail("it has not ended")));
    return runtime::read_file(files_, path_).value_or("");
  }
  // Returns the error, if any.
  std::string load(const std::string& bytes) {
    files_.put("/data/loaded", bytes);
    SourceFiles source;
    source.files.push_back(
        {"loaded", *files_.open("/data/loaded", runtime::OpenMode::read_only), bytes.size()});
    std::optional<std::string> ended;
    harness_.engine().loop().post([&] {
      LoadHandler handler{[](uint64_t) {},
                          [&](const runtime::Result<LoadedFiles>& loaded) {
                            ended = loaded ? "" : loaded.error().message;
                          }};
      harness_.engine().sessions().open(
          make_file_loader(harness_.engine(), std::move(source), std::move(handler)),
          kPieceClientId + 1, InternalClient::yes);
    });
    harness_.run_until([&] { return ended.has_value(); });
    harness_.settle();
    return ended.value_or("it has not ended");
  }

  const Words keys_{"list", "set", "hash", "zset", "expiring", "stream"};
  const std::string path_ = "/data/dump.rdb";
  sim::SimFileSystem files_{1};
  std::optional<runtime::Status> saved_;
  CommandHarness harness_{{.shards = GetParam()}};
};

INSTANTIATE_TEST_SUITE_P(Shards, Pieces, testing::Values(1u, 3u));

TEST_P(Pieces, AreSmallForEveryType) {
  for (const std::string& key : keys_) {
    const std::string payload = dump(key);
    RdbInput input(payload);
    const auto encoding = static_cast<RdbEncoding>(input.byte());
    ValuePieces pieces;
    pieces.begin([&](RdbVisitor& visitor) { read_value(input, encoding, visitor); }, 250);
    while (pieces.has_next()) EXPECT_LT(pieces.next().payload.size(), payload.size() / 3) << key;
    EXPECT_TRUE(input.ok());
  }
}

TEST_P(Pieces, RestoreEveryTypeWithItsExpiry) {
  for (const std::string& key : keys_) {
    const uint64_t before = pieces_run();
    const std::string expiry = std::to_string(harness_.now_ms() + 100'000);
    ASSERT_EQ(run({"RESTORE", "copy", expiry, dump(key), "REPLACE", "ABSTTL"}), kOk) << key;
    EXPECT_GT(pieces_run(), before + 3) << key;
    EXPECT_EQ(text_of("copy"), text_of(key));
    EXPECT_EQ(run({"PEXPIRETIME", "copy"}), ":" + expiry + "\r\n");
  }
  harness_.restart();
  EXPECT_EQ(text_of("copy"), text_of("stream"));
}

TEST_P(Pieces, RestoreNothingWhoseExpiryIsPast) {
  EXPECT_EQ(run({"RESTORE", "set", "1", dump("list"), "REPLACE", "ABSTTL"}), kOk);
  EXPECT_EQ(run({"EXISTS", "set"}), integer(0));
}

TEST_P(Pieces, LeaveTheOldValueIfRestoreIsRefused) {
  const std::string payload = dump("list"), before = text_of("set");
  std::string damaged = payload;
  damaged[payload.size() / 2] ^= 1;
  const std::string cut_off = seal_payload(payload.substr(0, payload.size() - 100));
  EXPECT_THAT(run({"RESTORE", "set", "0", payload}), StartsWith("-BUSYKEY"));
  EXPECT_THAT(run({"RESTORE", "set", "0", damaged}), StartsWith("-BUSYKEY"));
  EXPECT_THAT(run({"RESTORE", "set", "-1", payload, "REPLACE"}), HasSubstr("Invalid TTL"));
  EXPECT_EQ(run({"RESTORE", "set", "0", payload, "REPLACE", "NOW"}), kSyntaxError);
  EXPECT_THAT(run({"RESTORE", "set", "0", damaged, "REPLACE"}), HasSubstr("checksum"));
  EXPECT_EQ(run({"RESTORE", "set", "0", cut_off, "REPLACE"}), error("ERR Bad data format"));
  EXPECT_EQ(text_of("set"), before);
}

TEST_P(Pieces, RefuseAMemberThatComesTwice) {
  Words members;
  for (int i = 0; i <= kLargeElements; ++i) members.push_back(std::to_string(i % kLargeElements));
  EXPECT_EQ(run({"RESTORE", "k", "0", piece(RdbEncoding::set, members)}),
            error("ERR Bad data format"));
  EXPECT_EQ(run({"EXISTS", "k"}), integer(0));
}

TEST_P(Pieces, OfRestoreMakeOneKeyspaceEvent) {
  EngineSettings settings;
  settings.key_event_classes = "KA";
  harness_.apply(settings);
  const auto listener = harness_.connect();
  listener->run({"SUBSCRIBE", "__keyspace@0__:k"});
  EXPECT_EQ(run({"RESTORE", "k", "0", dump("list")}), kOk);
  harness_.settle();
  EXPECT_EQ(listener->received(),
            array({bulk("message"), bulk("__keyspace@0__:k"), bulk("restore")}));
}

TEST_P(Pieces, AreHiddenUntilTheLastOneWhileOtherKeysAreWritten) {
  const auto reader = harness_.connect(GetParam() - 1), writer = harness_.connect();
  EXPECT_EQ(run({"DYN.RESTORE", "k", "0", piece(RdbEncoding::list, {"a"}), "FIRST"}), kOk);
  reader->send(Words{"LRANGE", "k", "0", "-1"});
  EXPECT_EQ(writer->run({"SET", "{k}same slot", "v"}), kOk);
  EXPECT_EQ(run({"DYN.RESTORE", "k", "0", piece(RdbEncoding::list, {"b"}), "NEXT"}), kOk);
  harness_.settle();
  EXPECT_EQ(reader->received(), "");
  EXPECT_EQ(run({"DYN.RESTORE", "k", "0", piece(RdbEncoding::list, {"c"}), "LAST"}), kOk);
  EXPECT_EQ(reader->reply(), array({bulk("a"), bulk("b"), bulk("c")}));
}

TEST_P(Pieces, AreRemovedIfTheClientLeavesOrStalls) {
  const Words first{"DYN.RESTORE", "k", "0", piece(RdbEncoding::list, {"a"}), "FIRST"};
  const auto leaving = harness_.connect(), stalling = harness_.connect();
  EXPECT_EQ(leaving->run(first), kOk);
  leaving->close();
  EXPECT_EQ(run({"EXISTS", "k"}), integer(0));
  EXPECT_EQ(stalling->run(first), kOk);
  harness_.advance_ms(PieceRestore::kIdleUs / 1000 + 1000);
  EXPECT_TRUE(stalling->ended());
  EXPECT_EQ(run({"EXISTS", "k"}), integer(0));
}

TEST_P(Pieces, AreRefusedOutOfOrderOrOfAnotherType) {
  const std::string one = piece(RdbEncoding::list, {"a"});
  EXPECT_THAT(run({"DYN.RESTORE", "list", "0", one, "NEXT"}), HasSubstr("no FIRST piece"));
  EXPECT_EQ(run({"DYN.RESTORE", "k", "0", one, "FIRST"}), kOk);
  EXPECT_THAT(run({"DYN.RESTORE", "other", "0", one, "FIRST"}), HasSubstr("has not finished"));
  EXPECT_EQ(run({"DYN.RESTORE", "k", "0", piece(RdbEncoding::set, {"b"}), "LAST"}),
            error("ERR Bad data format"));
  EXPECT_EQ(run({"EXISTS", "k"}), integer(0));
  run({"MULTI"});
  EXPECT_THAT(run({"DYN.RESTORE", "k", "0", one, "FIRST"}), StartsWith("-ERR"));
  run({"DISCARD"});
  EXPECT_EQ(run({"DYN.DUMP", "list", "FROM", "x"}), error("ERR invalid cursor"));
}

TEST_P(Pieces, AreSavedAndLoaded) {
  run({"EXPIRE", "zset", "1000"});
  const auto before = texts();
  const std::string expiry = run({"PEXPIRETIME", "zset"});
  for (const std::string& key : keys_)
    EXPECT_THAT(run({"DYN.DUMP", key, "SMALL"}), StartsWith(":"));
  begin_save();
  const std::string file = saved_file();
  run({"FLUSHALL"});
  EXPECT_EQ(load(file), "");
  EXPECT_EQ(texts(), before);
  EXPECT_EQ(run({"PEXPIRETIME", "zset"}), expiry);
}

TEST_P(Pieces, OfDynDumpHaveAllElements) {
  uint64_t items = 0, pieces = 0;
  std::string cursor;
  do {
    const std::string reply = run({"DYN.DUMP", "list", "FROM", cursor});
    ReplyReader parts(reply);
    parts.number('*');
    parts.bulk();  // the header
    items += parts.number(':');
    parts.bulk();  // the piece
    cursor = parts.bulk();
    ASSERT_TRUE(parts.finished()) << reply;
    ++pieces;
  } while (!cursor.empty());
  EXPECT_GT(pieces, 1U);
  EXPECT_EQ(run({"LLEN", "list"}), integer(static_cast<int64_t>(items)));
}

TEST_P(Pieces, OfADamagedFileAreRemoved) {
  run({"DEL", "set", "hash", "zset", "expiring", "stream"});
  begin_save();
  const std::string file = saved_file();
  run({"FLUSHALL"});
  EXPECT_THAT(load(file.substr(0, file.size() - 100)), HasSubstr("the key \"list\""));
  EXPECT_EQ(run({"DBSIZE"}), integer(0));
}

TEST_P(Pieces, OfAKeyThatIsDroppedLeaveAValidFile) {
  const auto file = files_.open(path_, runtime::OpenMode::create_new).value();
  RdbFileWriter writer(*file);
  for (const bool dropped : {true, false, true}) {
    RdbOutput head;
    begin_key(head, {.name = dropped ? "dropped" : "kept", .encoding = RdbEncoding::list});
    writer.begin_pieces(0, head.take());
    writer.piece("\1x");
    dropped ? writer.drop_pieces() : writer.end_pieces(1);
  }
  ASSERT_TRUE(writer.finish());
  EXPECT_EQ(load(runtime::read_file(files_, path_).value_or("")), "");
  EXPECT_EQ(run({"LRANGE", "kept", "0", "-1"}), array({bulk("x")}));
  EXPECT_EQ(run({"EXISTS", "dropped"}), integer(0));
}

}  // namespace
}  // namespace quorate::redis
