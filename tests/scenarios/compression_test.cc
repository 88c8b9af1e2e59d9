// Which values are compressed and when, and that their dictionaries last exactly as long as they.
#include <cerrno>
#include <gtest/gtest.h>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "quorate/storage/store/memory/store_compression.h"

#include "redis/reply_text.h"
#include "simulator/driven_node.h"
#include "storage/sample_patterns.h"
#include "storage/sample_values.h"

namespace quorate::sim {
namespace {

using redis::bulk;
using redis::kOk;

constexpr uint64_t kSecondUs = 1'000'000;
constexpr uint64_t kRestUs = 21 * kSecondUs;
constexpr unsigned kSessions = 500;

class Compression : public testing::Test {
 protected:
  void SetUp() override {
    node_.options().store.compression.on = true;
    node_.start();
  }

  void write_sessions(size_t db = 0, const std::string& prefix = "sess:") {
    redis::Words words{"MSET"};
    for (unsigned i = 0; i < kSessions; ++i) {
      words.push_back(prefix + std::to_string(i));
      words.push_back(values_[db][words.back()] = storage::sample_session(*random_));
    }
    ASSERT_EQ(node_.run(db, words), kOk);
  }
  void expect_values(size_t db = 0) {
    for (const auto& [key, value] : values_[db]) {
      ASSERT_EQ(node_.run(db, {"GET", key}), bulk(value)) << key;
    }
  }
  void restart() {
    node_.crash();
    node_.start();
    node_.pass(kSecondUs);
  }
  storage::CompressionStatistics statistics() { return node_.store().compression_statistics(); }
  size_t dictionaries_on_disk() {
    size_t found = 0;
    const auto count = [&found](std::string_view, std::string_view) { ++found; };
    EXPECT_TRUE(node_.rows().begin_read().value()->scan_meta("dictionary", count));
    return found;
  }
  size_t row_bytes() {
    size_t bytes = 0;
    EXPECT_TRUE(node_.rows().begin_read().value()->scan({}, [&bytes](const auto& row) {
      bytes += row.value.size();
      return true;
    }));
    return bytes;
  }

  DrivenNode node_{1};
  std::unique_ptr<runtime::Random> random_ = runtime::make_seeded_random(1);
  std::map<std::string, std::string> values_[2];
};

TEST_F(Compression, ShrinksValuesAtRestInMemoryAndOnDisk) {
  write_sessions();
  node_.checkpoint();
  const size_t plain_bytes = node_.store().table().memory_bytes(), plain_row_bytes = row_bytes();
  node_.pass(9 * kSecondUs);
  EXPECT_EQ(statistics().values, 0U);
  node_.pass(kRestUs);
  EXPECT_EQ(statistics().values, kSessions);
  EXPECT_EQ(statistics().waiting_values, 0U);
  EXPECT_EQ(statistics().saved_bytes, plain_bytes - node_.store().table().memory_bytes());
  node_.checkpoint();
  EXPECT_LT(row_bytes(), plain_row_bytes * 2 / 3);
  restart();
  EXPECT_EQ(statistics().values, kSessions) << "rows are loaded as they are";
  expect_values();
}

TEST_F(Compression, LeavesAloneWhatIsUsedOrDoesNotShrink) {
  write_sessions();
  ASSERT_EQ(node_.run(0, {"SET", "noise", storage::sample_noise(*random_)}), kOk);
  ASSERT_EQ(node_.run(0, {"SET", "short", std::string(63, 'x')}), kOk);
  ASSERT_EQ(node_.run(0, {"SET", "long", std::string((256 << 10) + 1, 'x')}), kOk);
  ASSERT_EQ(node_.run(0, {"SET", "longest", std::string(256 << 10, 'x')}), kOk);
  for (int second = 0; second < 60; second += 5) {
    node_.run(0, {"GET", "sess:1"});
    node_.pass(5 * kSecondUs);
  }
  for (const char* name : {"sess:1", "noise", "short", "long"}) {
    EXPECT_FALSE(node_.find(name)->compressed()) << name;
  }
  EXPECT_TRUE(node_.find("longest")->compressed());
  EXPECT_EQ(statistics().waiting_values, 1U);
  node_.pass(2 * kRestUs);
  EXPECT_TRUE(node_.find("sess:1")->compressed());
}

TEST_F(Compression, ExpandsForGoodWhatIsReadOften) {
  write_sessions();
  node_.pass(kRestUs);
  for (int i = 0; i < 256; ++i) node_.run(0, {"GET", "sess:1"});
  EXPECT_FALSE(node_.find("sess:1")->compressed());
  EXPECT_EQ(statistics().values, kSessions - 1);
  node_.checkpoint();
  restart();
  expect_values();
}

TEST_F(Compression, ShrinksSmallCollections) {
  const auto write_users = [this](unsigned first) {
    for (unsigned i = first; i < first + kSessions; ++i) {
      const std::string key = "user:" + std::to_string(i);
      values_[0][key] = storage::sample_session(*random_);
      node_.run(0, {"HSET", key, "session", values_[0][key], "plan", "free"});
    }
    node_.checkpoint();
    node_.pass(kRestUs);
  };
  write_users(kSessions);  // some of these come before the dictionary
  const uint64_t before = statistics().values;
  write_users(0);
  EXPECT_EQ(statistics().values, before + kSessions);
  node_.checkpoint();
  restart();
  EXPECT_EQ(node_.run(0, {"TYPE", "user:1"}), "+hash\r\n");
  EXPECT_EQ(node_.run(0, {"HSET", "user:1", "plan", "paid"}), redis::integer(0));
  restart();  // which replays that over the compressed row
  EXPECT_EQ(node_.run(0, {"HGET", "user:1", "plan"}), bulk("paid"));
  for (const auto& [key, value] : values_[0]) {
    ASSERT_EQ(node_.run(0, {"HGET", key, "session"}), bulk(value));
  }
}

TEST_F(Compression, MakesTinyCollectionsTerseBeforeTheyAreSaved) {
  const std::pair<redis::Words, redis::Words> writes_and_reads[] = {
      {{"HSET", "hash", "c", "1", "a", "2", "b", "3"}, {"HGETALL", "hash"}},
      {{"SADD", "set", "a", "b", "c"}, {"SMEMBERS", "set"}},
      {{"ZADD", "ranks", "3", "a", "2", "b", "1", "c"}, {"ZRANGE", "ranks", "0", "-1"}},
      {{"LPUSH", "list", "a", "b", "c"}, {"LRANGE", "list", "0", "-1"}}};
  std::map<redis::Words, std::string> replies;
  for (const auto& [write, read] : writes_and_reads) {
    node_.run(0, write);
    replies[read] = node_.run(0, read);
  }
  const auto expect_terse = [&] {
    node_.pass(2 * kRestUs);
    for (const auto& [read, reply] : replies) {
      EXPECT_LE(node_.find(read[1])->memory_bytes(), 48U) << read[1];
      EXPECT_EQ(node_.run(0, read), reply);
    }
  };
  expect_terse();
  EXPECT_TRUE(node_.find("list")->dirty());
  node_.checkpoint();
  restart();
  expect_terse();
  EXPECT_EQ(node_.run(0, {"RPUSH", "list", "d"}), redis::integer(4));
}

TEST_F(Compression, AValueStaysCompressedWhenItGetsAnExpiry) {
  write_sessions();
  node_.pass(kRestUs);
  EXPECT_EQ(node_.run(0, {"EXPIRE", "sess:499", "1000"}), redis::integer(1));
  EXPECT_TRUE(node_.find("sess:499")->compressed());
  expect_values();
  node_.checkpoint();
  restart();
  EXPECT_NE(node_.find("sess:499")->expiry_ms(), 0U);
  expect_values();
}

TEST_F(Compression, DoesNotWaitWhenMemoryIsShort) {
  write_sessions();
  node_.options().store.memory_bytes_max = node_.store().memory_bytes() * 3 / 2;
  node_.apply_options();
  node_.pass(kSecondUs);
  EXPECT_EQ(statistics().values, kSessions);
}

TEST_F(Compression, AKeyThatComesAndGoesWaitsOnce) {
  node_.options().store.compression.delay_ms = 1;
  node_.apply_options();
  for (int i = 0; i < 500; ++i) {
    node_.run(0, {"DEL", "lock"});
    node_.run(0, {"SET", "lock", storage::sample_noise(*random_)});
  }
  EXPECT_LT(statistics().waiting_values, 50U);
}

TEST_F(Compression, CanBeTurnedOffAndOn) {
  storage::CompressionSettings& settings = node_.options().store.compression;
  write_sessions();
  node_.pass(kRestUs);
  node_.checkpoint();
  settings.on = false;
  restart();
  write_sessions(0, "more:");
  node_.pass(kRestUs);
  EXPECT_EQ(statistics().values, kSessions);
  settings.on = true;
  node_.apply_options();
  node_.pass(kRestUs);
  EXPECT_EQ(statistics().values, 2 * kSessions);
  expect_values();
}

TEST_F(Compression, WritesNoRowWithoutItsDictionary) {
  write_sessions();
  node_.pass(kRestUs);
  node_.rows().faults() = {.commit_percent = 100, .commit_code = ENOSPC};
  node_.begin_checkpoint([] {});
  node_.pass(kSecondUs / 2);
  node_.rows().faults() = {};
  node_.checkpoint();
  EXPECT_EQ(dictionaries_on_disk(), 1U);
  restart();
  expect_values();
}

TEST_F(Compression, AFlushRemovesTheDictionariesOfItsDatabase) {
  write_sessions(0);
  node_.pass(kRestUs);
  node_.checkpoint();
  write_sessions(1);
  node_.pass(kRestUs);  // these are compressed in memory only
  EXPECT_EQ(statistics().dictionaries, 2U);
  ASSERT_EQ(node_.run(0, {"FLUSHDB"}), kOk);
  node_.pass(kSecondUs);
  EXPECT_EQ(statistics().dictionaries, 1U);
  EXPECT_EQ(dictionaries_on_disk(), 1U);
  expect_values(1);
  ASSERT_EQ(node_.run(0, {"FLUSHALL"}), kOk);
  node_.pass(kSecondUs);
  EXPECT_EQ(statistics().dictionaries, 0U);
  EXPECT_EQ(dictionaries_on_disk(), 0U);
  EXPECT_EQ(statistics().saved_bytes, 0U);
}

TEST_F(Compression, AFlushRemovesDictionariesAfterACrash) {
  write_sessions();
  node_.pass(kRestUs);
  node_.checkpoint();
  node_.rows().faults() = {.commit_percent = 100, .commit_code = ENOSPC};
  ASSERT_EQ(node_.run(0, {"FLUSHALL"}), kOk);
  EXPECT_EQ(dictionaries_on_disk(), 1U);
  restart();
  EXPECT_EQ(dictionaries_on_disk(), 0U);
}

TEST_F(Compression, KeepsADictionaryAsLongAsOneColdValueNeedsIt) {
  write_sessions();
  node_.pass(kRestUs);
  redis::Words words{"DEL"};
  for (const auto& [key, value] : values_[0]) {
    if (key != "sess:499") words.push_back(key);
  }
  std::erase_if(values_[0], [](const auto& of) { return of.first != "sess:499"; });
  node_.run(0, words);
  node_.checkpoint();
  node_.options().store.memory_bytes_max = 1 << 20;  // no row is loaded unasked
  restart();
  EXPECT_EQ(node_.store().cold_rows(), 1U);
  EXPECT_EQ(dictionaries_on_disk(), 1U);
  expect_values();
  node_.run(0, {"DEL", "sess:499"});
  restart();
  EXPECT_EQ(dictionaries_on_disk(), 0U);
}

TEST_F(Compression, AValueWhoseDictionaryIsLostIsUnreadable) {
  write_sessions();
  node_.pass(kRestUs);
  node_.checkpoint();
  ASSERT_TRUE(node_.find("sess:499")->compressed());
  auto writing = node_.rows().begin_write().value();
  ASSERT_TRUE(writing->erase_meta("dictionary 1"));
  ASSERT_TRUE(writing->commit());
  writing.reset();
  restart();
  EXPECT_TRUE(node_.run(0, {"GET", "sess:499"}).starts_with("-ERR the key could not be read"));
}

TEST_F(Compression, RemovesADictionarySoonAfterItsLastValue) {
  write_sessions(0);
  write_sessions(1);
  node_.pass(kRestUs);
  node_.checkpoint();
  ASSERT_EQ(dictionaries_on_disk(), 2U);
  redis::Words words{"DEL"};
  for (const auto& [key, value] : values_[0]) words.push_back(key);
  node_.run(0, words);
  node_.pass(kRestUs);
  EXPECT_EQ(statistics().dictionaries, 1U);
  EXPECT_EQ(dictionaries_on_disk(), 1U);
  expect_values(1);
}

class TenantCompression : public Compression {
 protected:
  using Ids = std::set<storage::Dictionary::Id>;

  // Does what the users and the data format of a cluster view do.
  void set_patterns(const std::vector<std::string>& globs, bool saves_keys = true) {
    node_.loop().post([this, globs, saves_keys] {
      const storage::StoreCompression compression(node_.store());
      compression.set_key_patterns(storage::patterns_of(globs));
      compression.set_saves_dictionary_keys(saves_keys);
    });
    node_.pass(1000);
  }
  // The values that have a dictionary must be enough to train another one.
  void store_tenants() {
    for (const char* prefix :
         {"tenant:1:", "tenant:1:1:", "tenant:2:1:", "tenant:2:2:", "tenant:1:2:", "tenant:2:"})
      write_sessions(0, prefix);
  }
  void write_tenants() {
    store_tenants();
    node_.pass(kRestUs);
  }
  Ids dictionaries_of(const std::string& prefix) {
    Ids ids;
    for (const auto& [key, value] : values_[0]) {
      const storage::Entry* const entry = node_.find(key);
      if (!key.starts_with(prefix) || entry == nullptr || !entry->compressed()) continue;
      ids.insert(storage::CompressedValue::parse(entry->form(), entry->payload())->dictionary);
    }
    ids.erase(storage::Dictionary::kNone);
    return ids;
  }
  void expect_tenants_apart() {
    const Ids first = dictionaries_of("tenant:1:"), second = dictionaries_of("tenant:2:");
    EXPECT_FALSE(first.empty());
    EXPECT_FALSE(second.empty());
    for (const auto id : first) EXPECT_FALSE(second.contains(id));
    expect_values();
  }
  std::string usage_of(const std::string& key) { return node_.run(0, {"MEMORY", "USAGE", key}); }

  const std::vector<std::string> tenants_{"tenant:1:*", "tenant:2:*"};
};

TEST_F(TenantCompression, KeepsItsDictionariesThroughARestartAndANewTenant) {
  set_patterns(tenants_);
  write_tenants();
  expect_tenants_apart();
  const Ids before = dictionaries_of("tenant:");
  node_.checkpoint();
  restart();
  set_patterns({"tenant:1:*", "tenant:2:*", "tenant:3:*"});
  write_sessions(0, "tenant:1:more:");
  node_.pass(kRestUs);
  expect_tenants_apart();
  for (const auto id : before) EXPECT_TRUE(dictionaries_of("tenant:").contains(id));
}

TEST_F(TenantCompression, ReplacesADictionaryThatLaterPatternsDivide) {
  store_tenants();
  const std::string plain_usage = usage_of("tenant:2:499");
  node_.pass(kRestUs);
  ASSERT_EQ(dictionaries_of("tenant:1:"), dictionaries_of("tenant:2:"));
  ASSERT_NE(usage_of("tenant:2:499"), plain_usage);
  node_.checkpoint();
  set_patterns(tenants_);
  EXPECT_EQ(usage_of("tenant:2:499"), plain_usage) << "even before it is compressed again";
  node_.pass(3 * kRestUs);
  expect_tenants_apart();
  node_.checkpoint();
  EXPECT_EQ(dictionaries_on_disk(), dictionaries_of("tenant:").size());
}

TEST_F(TenantCompression, SeparatesValuesThatWereOnDiskWhenThePatternsChanged) {
  write_tenants();
  node_.checkpoint();
  node_.options().store.memory_bytes_max = 1 << 20;  // no row is loaded unasked
  node_.options().store.compression.on = false;
  restart();
  set_patterns(tenants_);
  ASSERT_EQ(node_.find("tenant:2:499"), nullptr);
  node_.options().store.memory_bytes_max = 0;
  node_.apply_options();
  expect_values();
  node_.pass(2 * kRestUs);
  expect_tenants_apart();
}

TEST_F(TenantCompression, SavesWhatADictionaryWasTrainedOnOnlyInTheNewFormat) {
  const auto records_name_patterns = [this] {
    bool found = false;
    const auto check = [&found](std::string_view, std::string_view record) {
      found = found || record.contains("tenant:1:*");
    };
    node_.run(0, {"SET", "dirty", "1"});
    node_.checkpoint();
    EXPECT_TRUE(node_.rows().begin_read().value()->scan_meta("dictionary", check));
    return found;
  };
  set_patterns(tenants_, false);
  write_tenants();
  EXPECT_FALSE(records_name_patterns());
  const Ids before = dictionaries_of("tenant:");
  restart();
  set_patterns(tenants_, false);
  node_.pass(2 * kRestUs);
  expect_tenants_apart();
  for (const auto id : before) EXPECT_FALSE(dictionaries_of("tenant:").contains(id));
  EXPECT_FALSE(records_name_patterns());
  set_patterns(tenants_, true);
  EXPECT_TRUE(records_name_patterns());
}

class AutoCompression : public Compression {
 protected:
  void SetUp() override {
    settings().compression = {.on = true, .automatic = true, .usable_memory_bytes = 1U << 30};
    node_.options().policy = storage::SyncPolicy::everysec;
    node_.options().segment_bytes = 4 << 20;
    node_.start();
  }

  storage::StoreSettings& settings() { return node_.options().store; }
  void make_cache(uint64_t bytes) {
    settings().memory_bytes_max = bytes;
    settings().eviction.policy = storage::EvictionPolicy::allkeys_lru;
    node_.apply_options();
  }
  // Writes new keys as fast as the node takes them.
  void load(unsigned keys, std::string (*value)(runtime::Random&)) {
    for (unsigned written = 0; written < keys; written += kSessions) {
      redis::Words words{"MSET"};
      for (unsigned i = 0; i < kSessions; ++i) {
        words.insert(words.end(), {"sess:" + std::to_string(loaded_++), value(*random_)});
      }
      ASSERT_EQ(node_.run(0, words), kOk);
    }
  }

  unsigned loaded_ = 0;
};

TEST_F(AutoCompression, OnlyPacksTinyCollectionsWhileMemoryIsFree) {
  write_sessions();
  EXPECT_EQ(statistics().waiting_values, 0U);
  node_.run(0, {"HSET", "tiny", "a", "1"});
  node_.run(0, {"HSET", "small", "a", std::string(300, 'x')});
  node_.pass(2 * kRestUs);
  EXPECT_TRUE(node_.find("tiny")->compressed());
  EXPECT_EQ(statistics().values, 1U);
  EXPECT_EQ(statistics().waiting_values, 0U);
  EXPECT_EQ(statistics().dictionaries, 0U);
}

TEST_F(AutoCompression, FollowsTheMemoryOfTheMachine) {
  write_sessions();
  settings().compression.usable_memory_bytes = node_.store().memory_bytes() * 3 / 2;
  node_.apply_options();
  node_.pass(kSecondUs);
  EXPECT_GT(statistics().values, kSessions / 2) << "only less than a batch waits for the delay";
  node_.pass(kRestUs);
  EXPECT_EQ(statistics().values, kSessions);
  node_.checkpoint();
  settings().compression.usable_memory_bytes = 1U << 30;
  restart();
  write_sessions(0, "more:");
  node_.pass(kRestUs);
  EXPECT_EQ(statistics().values, kSessions);
  expect_values();
}

// In the simulator a client writes many times faster than the compressor works.
TEST_F(AutoCompression, WinsAgainstEvictionDuringAFastLoad) {
  constexpr unsigned kKeys = 45'000;  // 11 MiB if they stay plain
  make_cache(8 << 20);
  load(kKeys, storage::sample_session);
  EXPECT_EQ(node_.store().keys(0), kKeys);
}

TEST_F(AutoCompression, StopsWhileKeysAreEvictedWithinSeconds) {
  make_cache(4 << 20);
  // Until the values that were compressed while the cache filled have been evicted.
  for (int tenth = 0; tenth < 80; ++tenth) {
    load(2 * kSessions, storage::sample_session);
    node_.pass(kSecondUs / 10);
  }
  EXPECT_EQ(statistics().waiting_values, 0U);
  EXPECT_LT(statistics().values, node_.store().keys(0) / 10);
  node_.pass(3 * kSecondUs);
  EXPECT_GT(statistics().values, node_.store().keys(0) * 9 / 10);
}

TEST_F(AutoCompression, SkipsValuesOfASizeThatDoesNotShrink) {
  make_cache(8 << 20);
  load(15'000, storage::sample_noise);
  node_.pass(kRestUs);
  EXPECT_EQ(statistics().values, 0U);
  load(5000, storage::sample_session);
  node_.pass(kRestUs);
  EXPECT_LT(statistics().values, 4950U) << "those before the first successful probe are skipped";
  EXPECT_GT(statistics().values, 3000U);
}

}  // namespace
}  // namespace quorate::sim
