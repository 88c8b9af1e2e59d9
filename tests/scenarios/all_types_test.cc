// Sends every data type in all_types() through each path that depends on its TypeOps. A type
// without a sample in kTypeSamples fails every test here.
#include "quorate/types/all_types.h"

#include <cstdint>
#include <functional>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/psync/master/shard_changes.h"
#include "quorate/psync/remote/reply_parts.h"
#include "quorate/session/internal/dump_client.h"
#include "quorate/session/internal/file_load.h"
#include "quorate/session/session_table.h"
#include "quorate/tools/import/import_tool.h"

#include "redis/reply_text.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

using redis::Words;

// The keys of each test, with their numbers of elements. The large one is handled in pieces.
const std::map<std::string, int> kSampleSizes = {{"small", 3}, {"large", 100}};
constexpr size_t kLargeSampleBytes = 400;
constexpr int kSampleElementsMax = 102;

std::string sample_element(int i) { return "<" + std::to_string(i) + ">"; }

struct TypeSample {
  // Returns the command that adds sample_element(i), for i from 1 on.
  std::function<Words(const std::string& key, int i)> add;
  // Returns commands that give the key whatever else the type stores besides its elements.
  std::function<std::vector<Words>(const std::string& key)> add_details;
  // Returns commands whose replies show the whole value, in the same order on every server.
  std::function<std::vector<Words>(const std::string& key)> read;
  // Whether a merge keeps the additions of both sides, as opposed to those of the last writer.
  bool merges_additions = false;
  // The command that must create the key before the first addition, without the key.
  Words create = {};
  // A filter or sketch does not store its elements. This command finds one, and replies with [1].
  std::string probe = {};
};

std::vector<Words> no_sample_details(const std::string& /*key*/) { return {}; }

const std::map<std::string_view, TypeSample> kTypeSamples = {
    {"string",
     {[](const std::string& key, int i) { return Words{"APPEND", key, sample_element(i)}; },
      no_sample_details,
      [](const std::string& key) { return std::vector<Words>{Words{"GET", key}}; }, false}},
    {"hash",
     {[](const std::string& key, int i) {
        return Words{"HSET", key, std::to_string(i), sample_element(i)};
      },
      [](const std::string& key) {
        return std::vector<Words>{{"HPEXPIREAT", key, "4000000000000", "FIELDS", "1", "1"}};
      },
      [](const std::string& key) {
        Words values{"HMGET", key};
        for (int i = 1; i <= kSampleElementsMax; ++i) values.push_back(std::to_string(i));
        return std::vector<Words>{
            values, Words{"HLEN", key}, {"HPEXPIRETIME", key, "FIELDS", "2", "1", "2"}};
      },
      true}},
    {"set",
     {[](const std::string& key, int i) { return Words{"SADD", key, sample_element(i)}; },
      no_sample_details,
      [](const std::string& key) { return std::vector<Words>{{"SORT_RO", key, "ALPHA"}}; }, true}},
    {"list",
     {[](const std::string& key, int i) { return Words{"RPUSH", key, sample_element(i)}; },
      no_sample_details,
      [](const std::string& key) { return std::vector<Words>{{"LRANGE", key, "0", "-1"}}; }, true}},
    {"zset",
     {[](const std::string& key, int i) {
        return Words{"ZADD", key, std::to_string(-i) + ".5", sample_element(i)};
      },
      no_sample_details,
      [](const std::string& key) {
        return std::vector<Words>{{"ZRANGE", key, "0", "-1", "WITHSCORES"}};
      },
      true}},
    {"stream",
     {[](const std::string& key, int i) {
        return Words{"XADD", key, std::to_string(i) + "-1", "field", sample_element(i)};
      },
      [](const std::string& key) {
        return std::vector<Words>{
            {"XGROUP", "CREATE", key, "group", "0"},
            {"XREADGROUP", "GROUP", "group", "consumer", "COUNT", "2", "STREAMS", key, ">"}};
      },
      [](const std::string& key) {
        return std::vector<Words>{
            {"XRANGE", key, "-", "+"}, {"XINFO", "GROUPS", key}, {"XPENDING", key, "group"}};
      },
      true}},
    {"array",
     {[](const std::string& key, int i) {
        return Words{"ARSET", key, std::to_string(i * i * i), sample_element(i)};
      },
      [](const std::string& key) { return std::vector<Words>{{"ARSEEK", key, "7"}}; },
      [](const std::string& key) {
        return std::vector<Words>{{"ARSCAN", key, "0", "9999999"}, Words{"ARNEXT", key}};
      },
      true}},
    {"ReJSON-RL",
     {[](const std::string& key, int i) {
        return Words{"JSON.ARRAPPEND", key, "$.a", '"' + sample_element(i) + '"'};
      },
      no_sample_details,
      [](const std::string& key) { return std::vector<Words>{Words{"JSON.GET", key}}; }, true,
      Words{"JSON.SET", "$", R"({"a":[],"padding":")" + std::string(20'000, 'p') + "\"}"}}},
    {"MBbloom--",
     {[](const std::string& key, int i) { return Words{"BF.ADD", key, sample_element(i)}; },
      no_sample_details,
      [](const std::string& key) {
        return std::vector<Words>{{"BF.SCANDUMP", key, "0"}, {"BF.SCANDUMP", key, "1"}};
      },
      true, Words{"BF.RESERVE", "0.01", "5000"}, "BF.MEXISTS"}},
    {"CMSk-TYPE",
     {[](const std::string& key, int i) {
        return Words{"CMS.INCRBY", key, sample_element(i), "1"};
      },
      no_sample_details,
      [](const std::string& key) { return std::vector<Words>{Words{"DUMP", key}}; }, true,
      Words{"CMS.INITBYDIM", "1000", "4"}, "CMS.QUERY"}},
    // Concurrent additions to this filter survive because they change different pieces.
    {"MBbloomCF",
     {[](const std::string& key, int i) { return Words{"CF.ADD", key, sample_element(i)}; },
      no_sample_details,
      [](const std::string& key) {
        return std::vector<Words>{{"CF.SCANDUMP", key, "0"}, {"CF.SCANDUMP", key, "1"}};
      },
      true, Words{"CF.RESERVE", "30000"}, "CF.MEXISTS"}},
    {"TDIS-TYPE",
     {[](const std::string& key, int i) { return Words{"TDIGEST.ADD", key, std::to_string(i)}; },
      no_sample_details,
      [](const std::string& key) {
        Words values{"TDIGEST.BYRANK", key};
        for (int i = 0; i < kSampleElementsMax; ++i) values.push_back(std::to_string(i));
        return std::vector<Words>{values};
      },
      true, Words{"TDIGEST.CREATE", "COMPRESSION", "1000"}}},
    {"TopK-TYPE",
     {[](const std::string& key, int i) {
        return Words{"TOPK.INCRBY", key, sample_element(i), std::to_string(i)};
      },
      no_sample_details,
      [](const std::string& key) { return std::vector<Words>{{"TOPK.LIST", key, "WITHCOUNT"}}; },
      true, Words{"TOPK.RESERVE", "5", "2000", "4", "1"}, "TOPK.QUERY"}},
    {"TSDB-TYPE",
     {[](const std::string& key, int i) {
        return Words{"TS.ADD", key, std::to_string(i * i), std::to_string(i)};
      },
      [](const std::string& key) {
        return std::vector<Words>{{"TS.ALTER", key, "RETENTION", "99999", "LABELS", "a", "b"}};
      },
      [](const std::string& key) {
        return std::vector<Words>{{"TS.RANGE", key, "-", "+"}, Words{"DUMP", key}};
      },
      true}},
    {"vectorset",
     {[](const std::string& key, int i) {
        return Words{"VADD",   key, "VALUES", "2", "1", std::to_string(i), sample_element(i),
                     "NOQUANT"};
      },
      [](const std::string& key) {
        return std::vector<Words>{Words{"VSETATTR", key, sample_element(1), R"({"a":1})"}};
      },
      [](const std::string& key) {
        return std::vector<Words>{Words{"VRANGE", key, "-", "+"}, Words{"VINFO", key},
                                  Words{"VEMB", key, sample_element(2), "RAW"},
                                  Words{"VGETATTR", key, sample_element(1)}};
      },
      true}},
    {"trietype0",
     {[](const std::string& key, int i) {
        return Words{"FT.SUGADD", key, sample_element(i), "0.1", "PAYLOAD", std::string(40, 'p')};
      },
      no_sample_details,
      [](const std::string& key) {
        return std::vector<Words>{
            {"FT.SUGGET", key, "<", "MAX", "999", "WITHSCORES", "WITHPAYLOADS"}};
      },
      true}},
};

// A single node that also accepts connections from the simulated network.
class SampleServer {
 public:
  SampleServer(SimWorld& world, SimNetwork& network, NodeId number)
      : world_(world), node_(world, number, number) {
    SimNode::Options options;
    options.store.large_collection_bytes = kLargeSampleBytes;
    EXPECT_TRUE(node_.start(options, [](unsigned, size_t) {}));
    wire_ = node_.connect(0);
    network.listen(*node_.shards()[0].loop, url().port,
                   [this](std::unique_ptr<runtime::Stream> stream) {
                     open(std::move(stream), redis::InternalClient::no);
                   });
  }

  redis::ShardEngine& engine() { return *node_.shards()[0].engine; }
  redis::ServerUrl url() const { return {.host = SimNetwork::ip(node_.number())}; }
  void open(std::unique_ptr<runtime::Stream> stream, redis::InternalClient kind) {
    engine().sessions().open(std::move(stream), ++last_client_id_, kind);
  }

  // Sends one request in RESP, and expects a reply that is not an error.
  std::string run_encoded(std::string_view request) {
    wire_->to_client.clear();
    SimNode::send(*wire_, request);
    EXPECT_TRUE(world_.run_until([&] { return redis::reply_bytes(wire_->to_client) != 0; },
                                 world_.now_us() + kPatienceUs));
    EXPECT_FALSE(wire_->to_client.starts_with('-')) << wire_->to_client << request;
    return wire_->to_client;
  }
  std::string run(const Words& command) { return run_encoded(redis::encode_request(command)); }

 private:
  SimWorld& world_;
  SimNode node_;
  std::shared_ptr<redis::Wire> wire_;
  uint64_t last_client_id_ = 1'000'000;
};

class EveryType : public testing::TestWithParam<const redis::TypeOps*> {
 protected:
  using Done = std::function<void(runtime::Status)>;

  void SetUp() override {
    ASSERT_TRUE(kTypeSamples.contains(GetParam()->name)) << "Add a sample for this type.";
  }
  static const TypeSample& sample() { return kTypeSamples.at(GetParam()->name); }

  using RunCommand = std::function<std::string(const Words&)>;
  static void create(const RunCommand& run, const std::string& key) {
    Words command = sample().create;
    if (command.empty()) return;
    command.insert(command.begin() + 1, key);
    EXPECT_EQ(run(command), "+OK\r\n");
  }
  static bool has_element(const RunCommand& run, const std::string& key, int i) {
    if (GetParam()->tag == storage::ElementType::t_digest)
      return run(sample().read(key).front()).contains("\n" + std::to_string(i) + "\r");
    if (GetParam()->tag == storage::ElementType::time_series)
      return run(sample().read(key).front()).contains("+" + std::to_string(i) + "\r");
    if (sample().probe.empty()) return run(sample().read(key).front()).contains(sample_element(i));
    return run({sample().probe, key, sample_element(i)}) == "*1\r\n:1\r\n";
  }

  void fill_source() {
    for (const auto& [key, size] : kSampleSizes) {
      create(std::bind_front(&SampleServer::run, &source_), key);
      for (int i = 1; i <= size; ++i) source_.run(sample().add(key, i));
      for (const Words& command : sample().add_details(key)) source_.run(command);
      EXPECT_EQ(source_.run({"TYPE", key}), "+" + std::string(GetParam()->name) + "\r\n");
    }
  }

  void expect_equal_servers() {
    for (const auto& [key, size] : kSampleSizes) {
      EXPECT_TRUE(has_element(std::bind_front(&SampleServer::run, &target_), key, size));
      for (const Words& command : sample().read(key)) {
        EXPECT_EQ(target_.run(command), source_.run(command)) << command[0] << " " << key;
      }
    }
    EXPECT_EQ(target_.run({"DBSIZE"}), source_.run({"DBSIZE"}));
  }

  // Runs `start` on the loop and waits until it reports a status. Returns the error, if any.
  std::string await(runtime::Loop& loop, const std::function<void(const Done&)>& start) {
    const auto ended = std::make_shared<std::optional<runtime::Status>>();
    loop.post([&start, ended] {
      start([ended](runtime::Status status) { *ended = std::move(status); });
    });
    world_.run_until([&] { return ended->has_value(); }, world_.now_us() + kPatienceUs);
    const runtime::Status status = ended->value_or(runtime::fail("it has not ended"));
    return status ? "" : status.error().message;
  }

  // Runs --import or --compare.
  std::string run_tool(void (&tool)(const redis::ImportJob&, redis::ImportDone)) {
    return await(*tool_loop_, [&](const Done& done) {
      tool({.loop = *tool_loop_,
            .types = redis::all_types(),
            .source = {source_.url(), connector_.get()},
            .target = {target_.url(), connector_.get()},
            .say = [this](const std::string& line) { tool_output_ += line + "\n"; }},
           done);
    });
  }

  // Applies the replication stream to the target until it is idle. Returns the commands.
  std::string replicate(redis::ShardChanges& changes) {
    constexpr uint64_t kBatchDelayUs = 3 * kMs;
    std::string sent;
    for (world_.run_for(kBatchDelayUs); !batches_.empty(); world_.run_for(kBatchDelayUs)) {
      for (const redis::ShardChanges::Batch& batch : std::exchange(batches_, {})) {
        for (const auto& part : batch.parts) {
          const std::string commands = part.commands.text + part.commands.newer;
          sent += commands;
          for (std::string_view rest = commands; !rest.empty();) {
            const size_t size = redis::reply_bytes(rest);  // A request is a RESP array, too.
            target_.run_encoded(rest.substr(0, size));
            rest.remove_prefix(size);
          }
        }
        changes.acknowledge_batch();
      }
    }
    return sent;
  }

  SimWorld world_{1};
  SimNetwork network_{world_};
  std::unique_ptr<SimLoop> tool_loop_ = world_.make_loop(3);
  SimFileSystem files_{1};
  SampleServer source_{world_, network_, 1}, target_{world_, network_, 2};
  std::unique_ptr<runtime::Connector> connector_ = network_.connector(*tool_loop_);
  std::string tool_output_;
  std::vector<redis::ShardChanges::Batch> batches_;
};

INSTANTIATE_TEST_SUITE_P(AllTypes, EveryType,
                         testing::ValuesIn(redis::all_types().begin(), redis::all_types().end()),
                         [](const auto& type) {
                           std::string name(type.param->name);
                           std::erase(name, '-');
                           return name;
                         });

TEST_P(EveryType, IsMovedByAColocationRule) {
  SimCluster cluster(1, 3);
  cluster.set_up({MembershipKind::gossip});
  cluster.options().store.large_collection_bytes = kLargeSampleBytes;
  cluster.start();
  cluster.world().run_for(3 * kSecond);
  fill_source();
  for (const auto& [key, size] : kSampleSizes) {
    create(std::bind_front(&SimCluster::run, &cluster, 0U), key);
    for (int i = 1; i <= size; ++i) cluster.run(0, sample().add(key, i));
    for (const Words& command : sample().add_details(key)) cluster.run(0, command);
    ASSERT_EQ(cluster.run(1, {"DYN.COLOCATE", "ADD", key.substr(0, 1)}), "+OK\r\n");
    EXPECT_EQ(cluster.run(2, sample().add(key, size + 1)),
              source_.run(sample().add(key, size + 1)));
    for (const Words& command : sample().read(key)) {
      EXPECT_EQ(cluster.run(2, command), source_.run(command)) << command[0] << " " << key;
    }
  }
}

TEST_P(EveryType, SurvivesDumpAndRestore) {
  fill_source();
  for (const auto& [key, size] : kSampleSizes) {
    const std::string dump = source_.run({"DUMP", key});
    target_.run({"RESTORE", key, "0", std::string(redis::text_in_reply(dump))});
  }
  expect_equal_servers();
}

TEST_P(EveryType, SurvivesADumpFile) {
  fill_source();
  const std::string path = "/data/dump.rdb";
  ASSERT_TRUE(files_.make_directory("/data"));
  const auto save = [&](const Done& done) {
    redis::ShardEngine& engine = source_.engine();
    source_.open(
        redis::make_dump_saver(engine, engine.snapshots(), engine.functions(), engine.loop(),
                               files_.open(path, runtime::OpenMode::create_new).value(),
                               redis::DumpFor::tool, done),
        redis::InternalClient::sees_stored);
  };
  ASSERT_EQ(await(source_.engine().loop(), save), "");

  const auto load = [&](const Done& done) {
    redis::SourceFiles dump;
    dump.files.push_back({path, files_.open(path, runtime::OpenMode::read_only).value(),
                          runtime::read_file(files_, path).value().size()});
    redis::LoadHandler handler{[](uint64_t) {},
                               [done](const runtime::Result<redis::LoadedFiles>& loaded) {
                                 done(loaded ? runtime::Status() : std::unexpected(loaded.error()));
                               }};
    target_.open(redis::make_file_loader(target_.engine(), std::move(dump), std::move(handler)),
                 redis::InternalClient::yes);
  };
  ASSERT_EQ(await(target_.engine().loop(), load), "");
  expect_equal_servers();
}

TEST_P(EveryType, ReachesARedisReplica) {
  fill_source();
  redis::ShardChanges changes(
      source_.engine(), source_.engine().change_feeds(), object::SlotSet::all(),
      [this](redis::ShardChanges::Batch batch) { batches_.push_back(std::move(batch)); });
  ASSERT_TRUE(changes.note_all(0));
  const bool is_collection = GetParam()->tag != storage::ElementType::string;
  EXPECT_EQ(replicate(changes).contains("RENAME"),
            is_collection && !storage::is_composite(GetParam()->tag))
      << "Pieces end with a RENAME.";
  expect_equal_servers();

  source_.run(sample().add("large", kSampleElementsMax));
  EXPECT_EQ(replicate(changes).contains(sample_element(1)), !is_collection)
      << "A collection is sent as its changes.";
  expect_equal_servers();
}

// The source refuses DUMP, so its keys are read with the commands of their type.
TEST_P(EveryType, IsImportedAndCompared) {
  fill_source();
  source_.run({"ACL", "SETUSER", "default", "-dump"});
  if (GetParam()->tag == storage::ElementType::count_min ||
      GetParam()->tag == storage::ElementType::t_digest ||
      GetParam()->tag == storage::ElementType::top_k ||
      GetParam()->tag == storage::ElementType::time_series ||
      GetParam()->tag == storage::ElementType::vector_set ||
      GetParam()->tag == storage::ElementType::suggestions) {
    EXPECT_NE(run_tool(redis::import_keys), "");
    EXPECT_THAT(tool_output_, testing::HasSubstr("can only be read with DUMP"));
    source_.run({"ACL", "SETUSER", "default", "+dump"});
  }
  ASSERT_EQ(run_tool(redis::import_keys), "") << tool_output_;
  expect_equal_servers();
  EXPECT_EQ(run_tool(redis::compare_keys), "") << tool_output_;

  tool_output_.clear();
  target_.run(sample().add("large", kSampleElementsMax));
  EXPECT_THAT(run_tool(redis::compare_keys), testing::StartsWith("1 "));
  EXPECT_THAT(tool_output_, testing::HasSubstr("large"));
}

TEST_P(EveryType, ConvergesAfterAPartition) {
  SimCluster cluster(1, 3, {3, 1, 1});
  ASSERT_NO_FATAL_FAILURE(cluster.start());
  const std::string key = "key";
  const auto digest = [&](unsigned i) -> std::optional<uint64_t> {
    const storage::Entry* const entry = cluster.node(i).find(key);
    if (entry == nullptr) return std::nullopt;
    return cluster.node(i).store_of(cluster.slot_of(key)).digest_of(*entry);
  };
  const auto converged = [&] {
    return digest(0) && digest(0) == digest(1) && digest(1) == digest(2);
  };
  const auto add = [&](unsigned node, int i) {
    EXPECT_THAT(cluster.run(node, sample().add(key, i)), testing::Not(testing::StartsWith("-")));
  };
  SimWorld& world = cluster.world();
  create(std::bind_front(&SimCluster::run, &cluster, 0U), key);
  add(0, 1);
  ASSERT_TRUE(world.run_until(converged, world.now_us() + kPatienceUs));

  cluster.part({0}, {1, 2});
  world.run_for(2 * SimCluster::kDetectionUs);
  add(0, 2);
  add(1, 3);
  ASSERT_FALSE(converged());

  cluster.heal();
  ASSERT_TRUE(world.run_until(converged, world.now_us() + kPatienceUs));
  for (unsigned node = 0; node < cluster.size(); ++node) {
    const RunCommand run = std::bind_front(&SimCluster::run, &cluster, node);
    EXPECT_TRUE(has_element(run, key, 1));
    const bool left = has_element(run, key, 2), right = has_element(run, key, 3);
    EXPECT_TRUE(sample().merges_additions ? left && right : left != right);
  }
}

}  // namespace
}  // namespace quorate::sim
