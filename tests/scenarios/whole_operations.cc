#include "scenarios/whole_operations.h"

#include <algorithm>
#include <utility>

#include "quorate/types/list/list_ref.h"

namespace quorate::sim {
namespace {

constexpr uint64_t kOperationStepUs = 200;
constexpr uint64_t kOperationThinkUs = 3'000;
constexpr uint64_t kUpUs = 1'000'000;
constexpr uint64_t kCompletionUs = 15'000'000;
constexpr uint64_t kLongestRunUs = 600'000'000;
constexpr uint64_t kBetweenStartsUs = 200'000;
constexpr uint64_t kSmallJournalBytes = 8 << 10;
constexpr unsigned kOperationsPerOutage = 90;

const std::string kTransfer =
    "redis.call('HINCRBY', KEYS[1], 'sum', -1) redis.call('HSET', KEYS[1], ARGV[1], 1) "
    "redis.call('HINCRBY', KEYS[2], 'sum', 1) return redis.call('HSET', KEYS[2], ARGV[1], 1)";

}  // namespace

WholeOperations::WholeOperations(uint64_t seed, Crashes crashes, ClusterSetup setup,
                                 cluster::Quorum quorum)
    : crashes_(crashes),
      random_(runtime::make_seeded_random(seed * 17 + 5)),
      cluster_(seed, kNodes, quorum, {.delay = {0, 3'000}}) {
  cluster_.set_up(setup);
  cluster_.options().compress_in_some(seed);
  if (crashes == Crashes::power_cuts) cluster_.options().policy = storage::SyncPolicy::always;
  // Checkpoints remove the journal segments of open intents.
  if (crashes != Crashes::one_node && seed % 2 == 0) {
    cluster_.options().store.checkpoint_bytes_min = kSmallJournalBytes;
    cluster_.options().segment_bytes = kSmallJournalBytes;
  }
}

std::string WholeOperations::run() {
  cluster_.start();
  cluster_.world().run_for(3'000'000);
  fill();
  for (unsigned i = 0; i < kClients; ++i) {
    clients_.push_back({i % kNodes, cluster_.connect_to_next_shard(i % kNodes)});
  }
  next_disturbance_us_ = cluster_.world().now_us() + below(kUpUs);
  const auto busy = [](const Client& client) { return client.replies != 0; };
  while (begun_ < kOperations || std::ranges::any_of(clients_, busy)) {
    if (cluster_.world().now_us() > kLongestRunUs) return "some requests get no reply";
    cluster_.world().run_for(kOperationStepUs);
    for (Client& client : clients_) step(client);
    disturb();
  }
  if (down_ != kNodes) cluster_.start(down_);
  cluster_.world().run_for(kCompletionUs);
  return lost_jobs() + half_transfers();
}

void WholeOperations::fill() {
  for (unsigned key = 0; key < kKeys; ++key) {
    redis::Words list{"RPUSH", "list" + std::to_string(key)};
    redis::Words set{"SADD", "set" + std::to_string(key)};
    for (unsigned i = 0; i < kJobs; ++i) {
      const std::string job = "job" + std::to_string(key) + "." + std::to_string(i) + ";";
      list.push_back(job);
      set.push_back(job);
    }
    cluster_.run(0, list);
    cluster_.run(0, set);
  }
}

void WholeOperations::step(Client& client) {
  if (!cluster_.node(client.node).running()) {
    client.replies = 0;  // nobody will tell what became of it
    client.node = (client.node + 1) % kNodes;
    client.wire = cluster_.connect_to_next_shard(client.node);
    client.next_at_us = cluster_.world().now_us() + kOperationThinkUs;
  }
  if (client.replies != 0) {
    end(client);
  } else if (begun_ < kOperations && cluster_.world().now_us() >= client.next_at_us) {
    begin(client);
  }
}

void WholeOperations::begin(Client& client) {
  ++begun_;
  client.wire->to_client.clear();
  client.transfer = SIZE_MAX;
  client.replies = 1;
  redis::Words& words = client.move;
  words.clear();
  switch (below(5)) {
    case 0:
      words = {"LMOVE", some("list"), some("list"), "RIGHT", "LEFT"};
      break;
    case 1:
      words = {"BRPOPLPUSH", some("list"), some("list"), "1"};
      break;
    case 2:
      words = {"SMOVE", some("set"), some("set"),
               "job" + std::to_string(below(kKeys)) + "." + std::to_string(below(kJobs)) + ";"};
      break;
    default:
      return begin_transfer(client);
  }
  SimNode::send(*client.wire, redis::encode_request(words));
}

void WholeOperations::begin_transfer(Client& client) {
  Transfer transfer{"mark" + std::to_string(transfers_.size()), some("account"), some("account")};
  client.transfer = transfers_.size();
  const auto send = [&](const redis::Words& words) {
    SimNode::send(*client.wire, redis::encode_request(words));
  };
  if (below(2) == 0) {
    send({"EVAL", kTransfer, "2", transfer.from, transfer.to, transfer.mark});
  } else {
    send({"MULTI"});
    send({"HINCRBY", transfer.from, "sum", "-1"});
    send({"HSET", transfer.from, transfer.mark, "1"});
    send({"HINCRBY", transfer.to, "sum", "1"});
    send({"HSET", transfer.to, transfer.mark, "1"});
    send({"EXEC"});
    client.replies = 6;
  }
  transfers_.push_back(std::move(transfer));
}

void WholeOperations::end(Client& client) {
  std::string_view rest = client.wire->to_client;
  std::string_view last;
  for (size_t i = 0; i < client.replies; ++i) {
    const size_t bytes = redis::reply_bytes(std::string(rest));
    if (bytes == 0) return;
    last = rest.substr(0, bytes);
    rest.remove_prefix(bytes);
  }
  client.replies = 0;
  client.next_at_us = cluster_.world().now_us() + below(kOperationThinkUs);
  ++answered_;
  if (last.starts_with("-UNCERTAIN")) ++uncertain_;
  if (client.transfer != SIZE_MAX && !last.starts_with('-')) {
    transfers_[client.transfer].acknowledged = true;
  }
}

// Clients are in the middle of transactions, and begin new ones as soon as the last node is up.
void WholeOperations::crash_all_nodes() {
  for (unsigned node = 0; node < kNodes; ++node) {
    cluster_.crash(node);
    if (crashes_ == Crashes::power_cuts) cluster_.node(node).disk().lose_power();
  }
  const auto first = static_cast<unsigned>(below(kNodes));
  for (unsigned i = 0; i < kNodes; ++i) {
    cluster_.world().run_for(below(kBetweenStartsUs));
    cluster_.start((first + i) % kNodes);
  }
  for (Client& client : clients_)
    client = {client.node, cluster_.connect_to_next_shard(client.node)};
}

void WholeOperations::disturb() {
  if (crashes_ != Crashes::one_node) {
    if (begun_ / kOperationsPerOutage == outages_) return;
    ++outages_;
    return crash_all_nodes();
  }
  const uint64_t now = cluster_.world().now_us();
  if (now < next_disturbance_us_) return;
  next_disturbance_us_ = now + kUpUs / 2 + below(2 * kUpUs);
  if (down_ != kNodes) {
    cluster_.start(std::exchange(down_, kNodes));
  } else {
    down_ = static_cast<unsigned>(below(kNodes));
    cluster_.crash(down_);
  }
}

std::string WholeOperations::lost_jobs() {
  std::string violations;
  for (const std::string kind : {"list", "set"}) {
    std::string all;
    for (unsigned key = 0; key < kKeys; ++key) {
      const std::string name = kind + std::to_string(key);
      all += kind == "list" ? cluster_.run(0, {"LRANGE", name, "0", "-1"})
                            : cluster_.run(0, {"SMEMBERS", name});
    }
    for (unsigned key = 0; key < kKeys; ++key) {
      for (unsigned i = 0; i < kJobs; ++i) {
        const std::string job = "job" + std::to_string(key) + "." + std::to_string(i) + ";";
        const size_t at = all.find(job);
        if (at == std::string::npos)
          violations.append(job).append(" is in no ").append(kind) += '\n';
        if (at != all.rfind(job))
          violations.append(job).append(" is in two of ").append(kind) += '\n';
      }
    }
  }
  return violations;
}

std::string WholeOperations::half_transfers() {
  std::string violations;
  const auto has = [this](const std::string& account, const std::string& mark) {
    return cluster_.run(0, {"HEXISTS", account, mark}) == redis::integer(1);
  };
  for (const Transfer& of : transfers_) {
    const bool left = has(of.from, of.mark), arrived = has(of.to, of.mark);
    if (left != arrived) violations += of.mark + " is half done\n";
    if (of.acknowledged && !left) violations += of.mark + " was acknowledged and is not there\n";
  }
  return violations;
}

}  // namespace quorate::sim
