#include "scenarios/failover_history.h"

#include <algorithm>
#include <array>
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <map>
#include <set>
#include <sstream>
#include <utility>

#include "quorate/cluster/node_id.h"

#include "history/linearizability.h"
#include "redis/reply_text.h"
#include "scenarios/cluster_history.h"
#include "scenarios/failover_scripts.h"

namespace quorate::sim {
namespace {

using redis::Words;
using OperatorTask = FailoverOptions::Operation;

constexpr unsigned kFailoverClients = 18, kLogsPerType = 2, kStrings = 6, kAccounts = 4, kJobs = 12;
constexpr int kBalance = 100;
constexpr size_t kElementBytes = 24;

// The name of a log ends in the letter of its type, and a digit.
struct LogType {
  char letter;
  const char* length;
  const char* read_all;  // its arguments follow the key
};
constexpr std::array<LogType, 6> kLogTypes{{{'t', "STRLEN", "GET"},
                                            {'l', "LLEN", "LRANGE 0 -1"},
                                            {'h', "HLEN", "HVALS"},
                                            {'s', "SCARD", "SMEMBERS"},
                                            {'z', "ZCARD", "ZRANGE 0 -1"},
                                            {'x', "XLEN", "XRANGE - +"}}};

bool needs_spare_node(OperatorTask task) {
  return task == OperatorTask::join_and_leave || task == OperatorTask::replace_disk ||
         task == OperatorTask::reconfigure;
}

Words audit_of(const std::string& tag) {
  return {"EVAL", failover_scripts::kAuditScript, "1", tag + "bank",
          tag,    std::to_string(kAccounts)};
}

std::string log_key(const std::string& tag, size_t number) {
  return fmt::format("{}log-{}{}", tag, kLogTypes.at(number / kLogsPerType).letter,
                     number % kLogsPerType);
}

const LogType& log_type_of(const std::string& key) {
  return *std::ranges::find(kLogTypes, key[key.size() - 2], &LogType::letter);
}

std::vector<size_t> integers_in(const std::string& reply) {
  std::vector<size_t> numbers;
  for (size_t at = reply.find(':'); at != std::string::npos; at = reply.find(':', at + 1)) {
    numbers.push_back(std::stoul(reply.substr(at + 1)));
  }
  return numbers;
}

}  // namespace

FailoverHistory::FailoverHistory(uint64_t seed, FailoverOptions options)
    : options_(options),
      random_(runtime::make_seeded_random(seed * 37 + 11)),
      regions_(options.operation == OperatorTask::linked_region
                   ? std::make_unique<SimRegions>(seed, std::vector{options.nodes, 1U})
                   : nullptr),
      only_cluster_(regions_ != nullptr
                        ? nullptr
                        : std::make_unique<SimCluster>(
                              seed, options.nodes, options.quorum,
                              SimLink::Options{{0, seed % 2 == 0 ? 2 * kMs : 15 * kMs}},
                              needs_spare_node(options.operation) ? 1 : 0)),
      cluster_(regions_ != nullptr ? (*regions_)[0] : *only_cluster_),
      tags_(options.has_tags ? std::vector<std::string>{"{a}", "{b}"}
                             : std::vector<std::string>{""}) {
  cluster_.set_up({MembershipKind::gossip, options.shards, options.coordinators});
  SimNode::Options& node = cluster_.options();
  node.policy = below(2) == 0 ? storage::SyncPolicy::always : storage::SyncPolicy::everysec;
  node.policy = options.policy.value_or(node.policy);
  if (options.disks == FailoverOptions::Disks::failing_in_a_minority) {
    node.store.scrub_delay_us = 500 * kMs;
    node.store.scrub_period_us = 60 * kSecond;
  }
  node.compress_in_some(seed);
  node.io_threads = options.io_threads;
  if (below(2) == 0 || options.has_large_values) node.store.large_collection_bytes = 2048;
  if (below(2) == 0) node.store.checkpoint_bytes_min = 16 << 10;
  // One turn of a move is larger than this queue.
  if (below(3) == 0 && !options_.changes_rules) node.replicator.unacknowledged_bytes_max = 32 << 10;
  for (unsigned i = 0; i < cluster_.size(); ++i) {
    if (below(2) == 0) cluster_.world().speed_up_clock(cluster_.node(i).number());
  }
}

void FailoverHistory::fail(const std::string& violation) {
  if (violation_.empty() && !violation.empty()) {
    violation_ = fmt::format("at {} us: {}", now_us(), violation);
  }
}

std::string FailoverHistory::run() {
  if (regions_ == nullptr) {
    cluster_.start();
  } else {
    regions_->start();
  }
  if (testing::Test::HasFatalFailure()) return "the cluster has not started";
  if (regions_ != nullptr && !regions_->link()) return "the regions are not linked";
  cluster_.world().run_for(3 * kSecond);
  for (const std::string& tag : tags_) fill(tag);
  if (options_.is_mixed) mixed_.emplace(cluster_, *random_);
  for (unsigned i = 0; i < kFailoverClients; ++i) clients_.push_back({i % options_.nodes});
  std::vector<FaultSchedule> schedules = schedule_faults();
  RuleChurn rules(cluster_, *random_);
  for (const uint64_t end_us = now_us() + options_.duration_us; now_us() < end_us;) {
    cluster_.world().run_for(500);
    for (Client& client : clients_) step(client);
    note_syncs();
    if (options_.changes_rules) rules.step();
    for (FaultSchedule& schedule : schedules) schedule.step();
    if (now_us() >= next_operation_us_) operate();
    if (!violation_.empty()) return violation_;
  }
  for (FaultSchedule& schedule : schedules) schedule.finish();
  for (Client& client : clients_) {
    if (client.ended) end(client, {});
  }
  for (int second = 0; second < 12; ++second) {
    if (options_.operation == OperatorTask::replace_disk) replace_lost_node(1);
    cluster_.world().run_for(kSecond);
  }
  if (!cluster_.world().run_until([this] { return !is_moving(); }, now_us() + 60 * kSecond)) {
    return "a node is still joining or leaving";
  }
  if (options_.operation == OperatorTask::switch_coordinators && operator_requests_ == 0 &&
      cluster_.node(0).view()->has_one_leader()) {
    return "the groups have never split";
  }
  if (options_.changes_rules) fail(rules.finish());
  check_final_state();
  if (mixed_) fail(mixed_->check_final_state());
  if (regions_ != nullptr) check_other_region();
  return violation_;
}

std::vector<FaultSchedule> FailoverHistory::schedule_faults() {
  const bool has_blackouts = options_.disks == FailoverOptions::Disks::blackouts;
  if (has_blackouts) cluster_.world().run_for(2 * kSecond);  // The audit needs the first writes.
  synced_us_.assign(cluster_.size(), now_us());
  std::vector<FaultSchedule> schedules;
  schedules.reserve(2);
  FaultSchedule& first = schedules.emplace_back(cluster_, *random_, tags_.front());
  if (has_blackouts) first.allow_blackouts([this] { excuse_unsynced_writes(); });
  if (options_.disks == FailoverOptions::Disks::failing_in_a_minority) {
    first.allow_disk_faults((options_.quorum.replicas - 1) / 2);
  }
  if (options_.disks == FailoverOptions::Disks::full) first.allow_full_disks();
  if (options_.restores_disks) {
    first.allow_restores();
  } else if (below(2) == 0) {
    schedules.emplace_back(cluster_, *random_, tags_.front());
  }
  return schedules;
}

// The operator does not wait for replies, and repeats DYN.LEAVE until the node has left.
void FailoverHistory::operate() {
  next_operation_us_ = now_us() + below(3 * kSecond);
  const auto node = static_cast<unsigned>(below(options_.nodes));
  const unsigned spare = options_.nodes;
  if (options_.operation == OperatorTask::linked_region) {
    next_operation_us_ = now_us() + below(50 * kMs);
    SimClient((*regions_)[1], 0).send({{"INCR", tags_.front() + "remote"}});
    ++operator_requests_;
  } else if (options_.operation == OperatorTask::switch_coordinators &&
             cluster_.node(node).running()) {
    using enum cluster::Coordinators;
    const bool is_single = cluster_.node(node).view()->coordinators() == single;
    if (!is_single) ++operator_requests_;
    cluster_.change_coordinators(node, is_single ? spread : single);
  } else if (options_.operation == OperatorTask::change_replicas) {
    change_replicas(node);
  } else if (options_.operation == OperatorTask::reconfigure) {
    reconfigure(node);
  } else if (options_.operation == OperatorTask::replace_disk && ++operator_requests_ > 2) {
    replace_lost_node(node);
  } else if (options_.operation == OperatorTask::join_and_leave && !cluster_.has_started(spare)) {
    cluster_.join(spare);
  } else if (options_.operation == OperatorTask::join_and_leave && cluster_.node(0).running() &&
             cluster_.node(spare).running() && cluster_.joined(spare)) {
    SimClient(cluster_, 0).send({{"DYN.LEAVE"}});
  }
}

// Each call takes the next step of the manual's procedure for node 0, or repeats the last one.
void FailoverHistory::replace_lost_node(unsigned member) {
  if (!cluster_.left(0)) return cluster_.lose(0);
  if (!cluster_.has_started(options_.nodes)) return cluster_.join(options_.nodes);
  if (!cluster_.node(member).running()) return;
  SimClient(cluster_, member)
      .send({{"CLUSTER", "FORGET", object::node_id_text(cluster_.node(0).identity().node)}});
}

void FailoverHistory::change_replicas(unsigned member) {
  if (!cluster_.node(member).running()) return;
  const bool has_three = cluster_.node(member).view()->configuration().wanted.replicas == 3;
  SimClient(cluster_, member).send({{"CONFIG", "SET", "replicas", has_three ? "5" : "3"}});
}

// Node 0 leaves, or is forgotten while it is down or cut off, whichever comes first.
void FailoverHistory::reconfigure(unsigned member) {
  next_operation_us_ = now_us() + below(kSecond);
  const uint64_t kind = below(8);
  const unsigned node = kind == 0 ? 0 : member;
  if (kind > 5 && !cluster_.has_started(options_.nodes)) return cluster_.join(options_.nodes);
  if (kind > 3) return change_replicas(member);
  if (!cluster_.node(node).running()) return;
  const std::string first = object::node_id_text(cluster_.node(0).identity().node);
  SimClient(cluster_, node)
      .send({kind == 0 ? Words{"DYN.LEAVE"} : Words{"CLUSTER", "FORGET", first}});
}

bool FailoverHistory::are_all_alive() {
  for (unsigned node = 0; node < cluster_.size(); ++node) {
    if (!cluster_.node(node).running()) continue;
    const cluster::ClusterView& view = *cluster_.node(node).view();
    const auto is_alive = [](const auto& of) { return of.liveness == cluster::Liveness::alive; };
    if (!std::ranges::all_of(view.members(), is_alive)) return false;
  }
  return true;
}

bool FailoverHistory::is_moving() {
  // A node that has crashed just after it left starts again as no member, and must be stopped.
  const object::NodeId& first = cluster_.node(0).identity().node;
  if (cluster_.node(1).view()->find(first) == cluster::ClusterView::kNobody) cluster_.lose(0);
  for (unsigned node = 0; node < cluster_.size(); ++node) {
    if (!cluster_.node(node).running()) continue;
    const cluster::ClusterView& view = *cluster_.node(node).view();
    if (!cluster_.joined(node) || view.is_moving()) return true;
  }
  return false;
}

uint64_t FailoverHistory::discarded_keys() {
  uint64_t keys = 0;
  for (unsigned node = 0; node < cluster_.size(); ++node) {
    if (!cluster_.node(node).running()) continue;
    for (const SimNode::Shard& shard : cluster_.node(node).shards()) {
      keys += shard.cluster->stats().discarded_keys;
    }
  }
  return keys;
}

void FailoverHistory::fill(const std::string& tag) {
  std::vector<Words> requests;
  for (unsigned i = 0; i < kAccounts; ++i) {
    requests.push_back({"SET", tag + "account" + std::to_string(i), std::to_string(kBalance)});
    requests.push_back({"HSET", tag + "bank", std::to_string(i), std::to_string(kBalance)});
  }
  // The audit notices if a part of these is missing, because they take the place of one balance.
  if (options_.has_large_values) requests.push_back({"HSET", tag + "bank", "0", "0"});
  for (int i = 0; options_.has_large_values && i < kBalance; ++i) {
    requests.push_back({"HSET", tag + "bank", fmt::format("frozen{:0120}", i), "1"});
  }
  for (unsigned i = 0; i < kJobs; ++i) {
    requests.push_back({"LPUSH", tag + "waiting", "job" + std::to_string(i)});
  }
  for (const std::string& reply : SimClient(cluster_, 0).pipeline(requests)) {
    if (reply.starts_with('-')) fail("a healthy cluster replies " + reply);
  }
}

// ---- clients

void FailoverHistory::step(Client& client) {
  SimNode& node = cluster_.node(client.node);
  if (!node.running() || node.identity().epoch != client.epoch) {
    if (client.ended) end(client, {});
    client.connection.reset();
    client.was_served = false;
    if (!node.running()) return;
    client.epoch = node.identity().epoch;
  }
  if (!client.connection) client.connection.emplace(cluster_, client.node);
  if (!client.ended) {
    if (now_us() >= client.next_us) begin(client);
  } else if (client.connection->has_all_replies()) {
    // EXEC fails only because an earlier request was refused.
    const std::vector<std::string> replies = client.connection->take_replies();
    const auto error = std::ranges::find(replies, '-', [](const std::string& of) { return of[0]; });
    end(client, error == replies.end() ? replies.back() : *error);
  }
}

// The reply is empty if the connection has ended.
void FailoverHistory::end(Client& client, const std::string& reply) {
  client.next_us = now_us() + below(100 * kMs);
  const Ended ended = std::exchange(client.ended, nullptr);
  if (reply.empty() || reply.starts_with("-UNCERTAIN")) return ended(Outcome::uncertain, {});
  if (!reply.starts_with('-')) {
    ++acknowledged_;
    client.was_served = true;
    return ended(Outcome::acknowledged, reply);
  }
  // A script's error may come after some of its writes.
  const bool may_have_left =
      client.node == 0 && (options_.operation == OperatorTask::join_and_leave ||
                           options_.operation == OperatorTask::reconfigure);
  const bool is_starting = reply.starts_with("-LOADING") && (!client.was_served || may_have_left);
  const bool has_failed_disk = (options_.disks == FailoverOptions::Disks::failing_in_a_minority ||
                                options_.disks == FailoverOptions::Disks::full) &&
                               reply.starts_with("-MISCONF");
  const bool is_refusal = is_starting || has_failed_disk || reply.starts_with("-TRYAGAIN") ||
                          reply.starts_with("-NOQUORUM") || (mixed_ && reply.starts_with("-OOM"));
  if (!is_refusal) fail("a client gets " + reply);
  ended(reply.contains("script:") ? Outcome::uncertain : Outcome::refused, {});
}

void FailoverHistory::begin(Client& client) {
  const std::string& tag = tags_[below(tags_.size())];
  SimClient& connection = client.connection.value();
  client.ended = [](Outcome, const std::string&) {};
  if (mixed_ && below(5) == 0) {
    const MixedWorkload::Request request = mixed_->next(tag + "bank");
    client.ended = [this, check = request.check](Outcome outcome, const std::string& reply) {
      fail(check(outcome, reply));
    };
    return connection.send(request.commands);
  }
  const uint64_t kind = below(16);
  if (kind < 3) return append(client, tag);
  if (kind < 7) return read_logs(client, tag);
  if (kind < 11) return use_string(client, tag);
  if (kind < 13) return move_job(client, tag);
  if (kind < 15) {
    const int amount = (below(2) == 0 ? 1 : -1) * static_cast<int>(1 + below(kBalance));
    Words transfer{"EVAL",
                   failover_scripts::kTransferScript,
                   "2",
                   tag + "account" + std::to_string(below(kAccounts)),
                   tag + "bank",
                   std::to_string(below(kAccounts)),
                   std::to_string(amount)};
    if (options_.reads_keyspace) transfer.emplace_back("keys");
    if (options_.has_large_values && below(2) == 0) transfer.emplace_back("rename");
    return connection.send({transfer});
  }
  connection.send({audit_of(tag)});
  client.ended = [this](Outcome outcome, const std::string& reply) {
    if (outcome == Outcome::acknowledged) check_audit(reply);
  };
}

void FailoverHistory::append(Client& client, const std::string& tag) {
  constexpr size_t kLogs = kLogTypes.size() * kLogsPerType;
  const size_t first = below(kLogs), id = transactions_.size();
  const std::string one = log_key(tag, first);
  const std::string other = log_key(tag, (first + 1 + below(kLogs - 1)) % kLogs);
  history::Transaction& transaction = transactions_.emplace_back();
  transaction.invoked = now_us();
  transaction.reads = {{one}, {other}};
  transaction.appends = {one, other};
  transaction.appends.resize(1 + below(2));
  client.connection.value().send(
      {{"EVAL", failover_scripts::kAppendScript, "2", one, other, std::to_string(id),
        std::to_string(transaction.appends.size())}});
  client.ended = [this, id](Outcome outcome, const std::string&) {
    transactions_[id].outcome = outcome;
    transactions_[id].returned = now_us();
  };
}

void FailoverHistory::read_logs(Client& client, const std::string& tag) {
  const size_t id = transactions_.size();
  history::Transaction& transaction = transactions_.emplace_back();
  transaction.invoked = now_us();
  std::vector<Words> requests;
  for (uint64_t left = below(4) == 0 ? 2 : 1; left > 0; --left) {
    const std::string key = log_key(tag, below(kLogTypes.size() * kLogsPerType));
    transaction.reads.push_back({key});
    requests.push_back({log_type_of(key).length, key});
  }
  if (requests.size() > 1) requests = {{"MULTI"}, requests[0], requests[1], {"EXEC"}};
  client.connection.value().send(requests);
  client.ended = [this, id](Outcome outcome, const std::string& reply) {
    history::Transaction& read = transactions_[id];
    read.outcome = outcome;
    read.returned = now_us();
    const std::vector<size_t> lengths = integers_in(reply);
    for (size_t i = 0; i < lengths.size(); ++i) {
      const bool is_string = log_type_of(read.reads.at(i).key).letter == 't';
      read.reads[i].length = lengths[i] / (is_string ? kElementBytes : 1);
    }
  };
}

// EXPIRE rewrites the value, but no command of the history can observe it. A cache would evict the
// key.
void FailoverHistory::use_string(Client& client, const std::string& tag) {
  using history::Kind;
  constexpr std::array kKinds{Kind::get, Kind::get,  Kind::get, Kind::set_nx,
                              Kind::set, Kind::incr, Kind::del};
  history::Operation operation;
  operation.key = tag + "session" + std::to_string(excused_.size() * kStrings + below(kStrings));
  if (below(6) == 0 && !mixed_)
    return client.connection.value().send({{"EXPIRE", operation.key, "3600"}});
  operation.client = static_cast<uint32_t>(&client - clients_.data());
  operation.kind = kKinds.at(below(kKinds.size()));
  if (history::has_argument(operation.kind)) operation.argument = std::to_string(++values_ * 1000);
  operation.invoked = now_us();
  client.connection.value().send({words_of(operation)});
  client.ended = [this, operation](Outcome outcome, const std::string& reply) mutable {
    if (outcome == Outcome::refused) return;
    if (outcome == Outcome::acknowledged) {
      operation.returned = now_us();
      operation.result = result_of(reply);
    }
    operations_.push_back(std::move(operation));
  };
}

void FailoverHistory::move_job(Client& client, const std::string& tag) {
  const std::array<Words, 3> moves{
      Words{"LMOVE", tag + "waiting", tag + "active", "RIGHT", "LEFT"},
      Words{"RPOPLPUSH", tag + "active", tag + "waiting"},
      Words{"EVAL", failover_scripts::kJobScript, "4", tag + "waiting", tag + "checked",
            tag + "delayed", tag + "results", std::to_string(++values_)}};
  client.connection.value().send({moves.at(below(moves.size()))});
}

// ---- blackouts

void FailoverHistory::note_syncs() {
  for (unsigned node = 0; node < cluster_.size(); ++node) {
    const SimNode& of = cluster_.node(node);
    const bool has_booted = of.running() && synced_us_[node] == history::kNever;
    if (has_booted || of.has_synced_everything()) synced_us_[node] = now_us();
  }
}

// The sessions begin again under new names, so that their checks need not guess what was undone.
void FailoverHistory::excuse_unsynced_writes() {
  if (cluster_.options().policy == storage::SyncPolicy::always) return;
  for (Client& client : clients_) {
    if (client.ended) end(client, {});
  }
  const uint64_t since_us = std::ranges::min(synced_us_);
  std::ranges::fill(synced_us_, history::kNever);
  std::vector<size_t>& excused = excused_.emplace_back();
  for (size_t id = 0; id < transactions_.size(); ++id) {
    history::Transaction& transaction = transactions_[id];
    if (transaction.outcome != Outcome::acknowledged || transaction.returned < since_us) continue;
    transaction.outcome = Outcome::uncertain;
    if (!transaction.appends.empty()) excused.push_back(id);
  }
  std::erase_if(operations_, [&](const auto& operation) { return operation.invoked >= since_us; });
  for (history::Operation& operation : operations_) {
    if (operation.returned < since_us) continue;
    operation.returned = history::kNever;
    operation.result = {};
  }
}

void FailoverHistory::check_suffixes(const history::Logs& logs) {
  // Each group loses its own suffix. The other checks find a transaction that is lost in part.
  if (!options_.has_tags && cluster_.node(0).view()->groups().all().size() * options_.shards > 1)
    return;
  const auto is_kept = [&](size_t id) {
    const auto log = logs.find(transactions_[id].appends.front());
    return log != logs.end() && std::ranges::find(log->second, id) != log->second.end();
  };
  const auto tag_of = [this](size_t id) {
    return transactions_[id].appends.front().substr(0, tags_.front().size());
  };
  for (const std::vector<size_t>& excused : excused_) {
    std::map<std::string, uint64_t> first_loss_us;  // by tag
    for (const size_t id : excused) {
      uint64_t& first_us = first_loss_us.try_emplace(tag_of(id), history::kNever).first->second;
      if (!is_kept(id)) {
        first_us = std::min(first_us, transactions_[id].returned);
      } else if (transactions_[id].invoked > first_us) {
        fail(fmt::format("transaction {} is kept, although an earlier one is undone", id));
      }
    }
  }
}

// ---- checks

void FailoverHistory::check_audit(const std::string& reply) {
  if (integers_in(reply) ==
      std::vector<size_t>{size_t{2} * kAccounts * kBalance, 0, kJobs, kJobs}) {
    return;
  }
  fail(fmt::format("the sum, the overdraft, the jobs and their places are {}",
                   fmt::join(integers_in(reply), ", ")));
}

// Sets and hashes have no order, so the elements are ordered by what their writers have read.
void FailoverHistory::collect_log(const std::string& key, const std::string& reply,
                                  history::Logs& logs) {
  std::multimap<size_t, size_t> writers;
  for (size_t at = reply.find('<'); at != std::string::npos; at = reply.find('<', at + 1)) {
    size_t id = 0;
    std::array<size_t, 2> lengths{};
    std::istringstream(reply.substr(at + 1, kElementBytes)) >> id >> lengths[0] >> lengths[1];
    auto& reads = transactions_.at(id).reads;
    reads.at(0).length = lengths[0];
    reads.at(1).length = lengths[1];
    writers.emplace(reads[0].key == key ? lengths[0] : lengths[1], id);
  }
  for (const auto& [position, id] : writers) logs[key].push_back(id);
}

void FailoverHistory::check_final_state() {
  history::Logs logs;
  const auto run = [this](const Words& request) {
    const auto node = static_cast<unsigned>(below(options_.nodes));
    std::string reply = cluster_.run(cluster_.left(node) ? options_.nodes : node, request);
    if (reply.empty() || reply.starts_with('-')) fail("after the faults a client gets " + reply);
    return reply;
  };
  for (const std::string& tag : tags_) {
    check_audit(run(audit_of(tag)));
    std::vector<std::string> keys{tag + "bank", tag + "waiting", tag + "account0",
                                  tag + "session0"};
    for (size_t number = 0; number < kLogTypes.size() * kLogsPerType; ++number) {
      const std::string key = keys.emplace_back(log_key(tag, number));
      Words request;
      std::istringstream words(log_type_of(key).read_all);
      for (std::string word; words >> word;) request.push_back(word);
      request.insert(request.begin() + 1, key);
      collect_log(key, run(request), logs);
    }
    // DYN.REPAIR skips the slots of a returning node, whose catch-up may wait for a lost page.
    if (!cluster_.world().run_until([this] { return are_all_alive(); }, now_us() + 30 * kSecond))
      fail("a node has not caught up");
    if (options_.quorum.replicas == 1) continue;
    for (const std::string& key : keys) {
      const Words repair{"DYN.REPAIR", std::to_string(cluster_.slot_of(key))};
      std::string compared = run(repair);
      // While a returned node takes its slots back, no node may find itself their leader.
      if (!compared.contains(redis::integer(1))) compared = run(repair);
      const bool is_equal = compared.contains(redis::bulk("slots") + redis::integer(1)) &&
                            !compared.contains(redis::bulk("differing") + redis::integer(1));
      if (!is_equal) fail("the replicas of " + key + " differ");
    }
  }
  check_suffixes(logs);
  fail(history::check_strict_serializability(transactions_, logs));
  const history::Report report = history::check_linearizability(operations_);
  if (!report.linearizable()) fail(report.text());
}

// A change that the other region got although it was discarded would break the audit there.
void FailoverHistory::check_other_region() {
  if (!regions_->settle()) return fail("the regions differ: " + regions_->describe());
  for (const std::string& tag : tags_) check_audit((*regions_)[1].run(0, audit_of(tag)));
  const std::string count = cluster_.run(0, {"GET", tags_.front() + "remote"});
  if (count != redis::bulk(std::to_string(operator_requests_))) {
    fail(fmt::format("{} increments of the other region count as {}", operator_requests_, count));
  }
}

}  // namespace quorate::sim
