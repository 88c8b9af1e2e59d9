#include "scenarios/interrupted_commit.h"

#include <cstdlib>
#include <fmt/format.h>

#include "quorate/storage/store/consensus/election_store.h"

#include "redis/reply_text.h"
#include "simulator/sim_client.h"

namespace quorate::sim {
namespace {

// The client's node is the origin, and the participant of the first key decides.
constexpr unsigned kOriginNode = 0, kDecidingNode = 1, kOtherNode = 2;
constexpr uint64_t kHopUs = 1000, kLastHop = 17;

}  // namespace

InterruptedCommit::InterruptedCommit(uint64_t seed, Victim victim, Fault fault)
    : victim_(victim), fault_(fault), cluster_(seed, 3, {}, {.delay = {kHopUs, kHopUs}}) {}

std::string InterruptedCommit::key_at(unsigned node, const std::string& prefix) {
  for (int i = 0;; ++i) {
    if (cluster_.leader_of(0, prefix + key_of(i)) == node) return prefix + key_of(i);
  }
}

std::string InterruptedCommit::run() {
  cluster_.start();
  cluster_.world().run_for(3 * kSecond);
  debited_ = key_at(kDecidingNode, "debited");
  credited_ = key_at(kOtherNode, "credited");
  for (uint64_t hop = 3; hop <= kLastHop; ++hop) {
    const std::string violation = run_round(hop * kHopUs + kHopUs / 2);
    if (!violation.empty()) return fmt::format("after {} hops: {}", hop, violation);
  }
  if (transfers_ == 0) return "no transfer has committed";
  // The outcomes of a failed origin are kept for 30 s, and replicas that were down ask after that.
  const auto is_clean = [this] { return records() == 0; };
  if (cluster_.world().run_until(is_clean, cluster_.world().now_us() + 70 * kSecond)) return {};
  return fmt::format("{} records are never erased", records());
}

std::string InterruptedCommit::run_round(uint64_t delay_us) {
  const auto victim = static_cast<unsigned>(victim_);
  const unsigned survivor = victim == kOriginNode ? kOtherNode : kOriginNode;
  SimClient client(cluster_, kOriginNode);
  client.send({{"MULTI"}, {"DECR", debited_}, {"INCR", credited_}, {"EXEC"}});
  // What the victim sends in its last hop is lost.
  cluster_.world().run_for(delay_us - kHopUs);
  for (const unsigned other : {(victim + 1) % 3, (victim + 2) % 3}) cluster_.block(victim, other);
  cluster_.world().run_for(kHopUs);
  cluster_.crash(victim);
  for (const unsigned other : {(victim + 1) % 3, (victim + 2) % 3}) {
    cluster_.cut(victim, other);
    cluster_.unblock(victim, other);
  }
  if (fault_ == Fault::restart) cluster_.start(victim);

  int64_t seen = 0;
  if (std::string violation = read_accounts(survivor, seen); !violation.empty()) return violation;
  if (victim != kOriginNode) {
    const std::string reply = client.replies().back();
    ++transfers_;
    if (reply != "*2\r\n" + redis::integer(-transfers_) + redis::integer(transfers_)) {
      return "EXEC returns " + reply;
    }
  } else if (seen == transfers_ + 1) {
    ++transfers_;
  }
  if (fault_ == Fault::crash) cluster_.start(victim);
  cluster_.world().run_for(2 * kSecond);
  for (unsigned node = 0; node < cluster_.size(); ++node) {
    if (std::string violation = read_accounts(node, seen); !violation.empty()) return violation;
    if (seen != transfers_) return fmt::format("{} of {} transfers exist", seen, transfers_);
  }
  return {};
}

// The transfer may commit between two reads, so a later one may have one more.
std::string InterruptedCommit::read_accounts(unsigned node, int64_t& transfers) {
  transfers = 0;
  for (const std::string& key : {debited_, credited_, debited_}) {
    const std::string reply = SimClient(cluster_, node).run({"INCRBY", key, "0"});
    if (!reply.starts_with(':')) return "a read returns " + reply;
    const int64_t count = std::abs(std::stoll(reply.substr(1)));
    if (count < transfers) return fmt::format("{} lacks transfer {}", key, transfers);
    transfers = count;
  }
  return {};
}

size_t InterruptedCommit::records() {
  size_t count = 0;
  for (unsigned node = 0; node < cluster_.size(); ++node) {
    count += cluster_.node(node).shards()[0].store->elections().intents().all().size();
  }
  return count;
}

}  // namespace quorate::sim
