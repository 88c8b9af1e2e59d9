#include "scenarios/dump_after_join.h"

#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "quorate/session/internal/dump_client.h"
#include "quorate/session/session_table.h"

#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

constexpr int kKeysBeforeJoin = 300;
constexpr uint64_t kDumpClient = 1'000'000;

std::string joined_key(int i) { return "<key " + std::to_string(i) + ">"; }

std::string missing_keys(const std::string& what, const std::string& bytes) {
  int missing = 0;
  for (int i = 0; i < kKeysBeforeJoin; ++i) missing += bytes.contains(joined_key(i)) ? 0 : 1;
  return missing == 0 ? "" : what + " lacks " + std::to_string(missing) + " keys\n";
}

}  // namespace

void join_two_empty_nodes(SimCluster& cluster) {
  for (const unsigned node : {1U, 2U}) {
    cluster.start(node);
    cluster.block(0, node);
  }
  cluster.world().run_for(SimCluster::kDetectionUs);
  for (const unsigned node : {1U, 2U}) cluster.unblock(0, node);
}

std::string dump_after_join(uint64_t seed) {
  std::optional<runtime::Status> saved;
  SimCluster cluster(seed, 1, {}, {.delay = {1'000, 6'000}}, 2);
  cluster.start();
  redis::Words mset{"MSET"};
  for (int i = 0; i < kKeysBeforeJoin; ++i) mset.insert(mset.end(), {joined_key(i), "value"});
  cluster.run(0, mset);
  join_two_empty_nodes(cluster);

  const auto through = static_cast<unsigned>(seed % 3);
  SimNode& node = cluster.node(through);
  const std::string path = node.directory() + "/dump.rdb";
  redis::ShardEngine& engine = *node.shards()[0].engine;
  engine.loop().post([&] {
    auto saver = redis::make_dump_saver(
        engine, engine.snapshots(), engine.functions(), engine.loop(),
        node.disk().open(path, runtime::OpenMode::create_new).value(), redis::DumpFor::tool,
        [&saved](runtime::Status status) { saved = std::move(status); });
    engine.sessions().open(std::move(saver), kDumpClient, redis::InternalClient::sees_stored);
  });
  const auto counter = cluster.connect((through + 1) % 3);
  SimNode::send(*counter, redis::encode_request({"DBSIZE"}));
  std::string violations = missing_keys("KEYS", cluster.run((through + 2) % 3, {"KEYS", "*"}));
  cluster.world().run_until([&] { return saved && !counter->to_client.empty(); },
                            cluster.world().now_us() + kPatienceUs);

  if (counter->to_client != redis::integer(kKeysBeforeJoin)) {
    violations += "DBSIZE is " + counter->to_client;
  }
  if (!saved) return violations + "the dump has not ended\n";
  if (!*saved) return violations + "the dump has failed: " + saved->error().message;
  return violations + missing_keys("the dump", runtime::read_file(node.disk(), path).value());
}

}  // namespace quorate::sim
