#include "scenarios/cluster_history.h"

#include <array>
#include <charconv>
#include <gtest/gtest.h>
#include <utility>

#include "redis/reply_text.h"

namespace quorate::sim {
namespace {

using history::Kind;

constexpr uint64_t kStepUs = 200;
constexpr uint64_t kThinkUs = 4'000;
constexpr uint64_t kPauseUs = 500'000;
constexpr uint64_t kStopUs = 2'000'000;
constexpr uint64_t kDisturbanceUs = 1'500'000;
constexpr uint64_t kPartedUs = 2'000'000;
constexpr uint64_t kRecoveryUs = 15'000'000;
constexpr uint64_t kLongestCommandUs = 600'000'000;

redis::Words words_of_field(const history::Operation& operation) {
  const std::string hash = "hash";
  switch (operation.kind) {
    case Kind::get:
      return {"HGET", hash, operation.key};
    case Kind::set:
      return {"HSET", hash, operation.key, operation.argument};
    case Kind::set_nx:
      return {"HSETNX", hash, operation.key, operation.argument};
    case Kind::incr:
      return {"HINCRBY", hash, operation.key, "1"};
    case Kind::del:
      return {"HDEL", hash, operation.key};
    case Kind::append:
      break;
  }
  return {};
}

}  // namespace

redis::Words words_of(const history::Operation& operation) {
  switch (operation.kind) {
    case Kind::get:
      return {"GET", operation.key};
    case Kind::set:
      return {"SET", operation.key, operation.argument};
    case Kind::set_nx:
      return {"SET", operation.key, operation.argument, "NX"};
    case Kind::incr:
      return {"INCR", operation.key};
    case Kind::append:
      return {"APPEND", operation.key, operation.argument};
    case Kind::del:
      return {"DEL", operation.key};
  }
  return {};
}

history::Result result_of(std::string_view reply) {
  const std::string_view line = reply.substr(1, reply.find("\r\n") - 1);
  switch (reply.front()) {
    case '+':
      return history::Result::ok();
    case '-':
      return history::Result::error(std::string(line));
    case ':': {
      int64_t value = 0;
      std::from_chars(line.data(), line.data() + line.size(), value);
      return history::Result::of(value);
    }
    default:
      break;
  }
  if (line == "-1") return history::Result::nil();
  const size_t begin = line.size() + 3;
  return history::Result::value(std::string(reply.substr(begin, reply.size() - begin - 2)));
}

ClusterHistory::ClusterHistory(uint64_t seed, ClusterHistoryOptions options)
    : options_(options),
      random_(runtime::make_seeded_random(seed * 31 + 7)),
      cluster_(seed, options.nodes, options.quorum, {options.link_delay}, options.joins),
      nodes_(options.nodes) {
  cluster_.set_up(options_.setup);
  cluster_.options().policy = options_.policy;
  cluster_.options().tls = options_.tls;
  cluster_.options().compress_in_some(seed);
  for (unsigned i = 0; options_.mostly_reads && i < cluster_.size(); ++i) {
    if (below(2) == 0) cluster_.world().speed_up_clock(cluster_.node(i).number());
  }
}

void ClusterHistory::run() {
  ASSERT_NO_FATAL_FAILURE(cluster_.start());
  cluster_.world().run_for(options_.mostly_reads ? 2 * kDisturbanceUs : kDisturbanceUs);
  for (unsigned i = 0; i < options_.clients; ++i) {
    clients_.push_back(
        {i % options_.nodes, cluster_.connect_to_next_shard(i % options_.nodes), {}, 0});
  }
  const uint64_t deadline_us = cluster_.world().now_us() + kLongestCommandUs;
  next_disturbance_us_ = cluster_.world().now_us() + kDisturbanceUs;
  next_move_us_ = cluster_.world().now_us() + below(kDisturbanceUs);
  while (history_.size() < options_.operations || has_members_to_change()) {
    cluster_.world().run_for(kStepUs);
    ASSERT_LT(cluster_.world().now_us(), deadline_us) << "operations do not end";
    for (unsigned i = 0; i < clients_.size(); ++i) step(i);
    disturb();
    change_members();
  }
  for (Client& client : clients_) {
    if (client.operation) history_.push_back(taken(client));
  }
}

std::string ClusterHistory::unequal_keys() {
  while (parted_ || down_) {
    next_disturbance_us_ = 0;
    disturb();
  }
  cluster_.world().run_for(kRecoveryUs);
  std::string unequal;
  for (unsigned i = 0; i < (options_.hashes ? 1 : options_.keys); ++i) {
    const std::string key = options_.hashes ? "hash" : "key-" + std::to_string(i);
    const std::string slot = std::to_string(object::key_slot(key));
    const std::string found = cluster_.run(0, {"DYN.REPAIR", slot});
    const std::string one = redis::bulk("slots") + redis::integer(1);
    const std::string different = redis::bulk("differing") + redis::integer(1);
    if (found.contains(one) && !found.contains(different)) continue;
    unequal += key + ": " + found + "\n";
  }
  return unequal;
}

history::Operation ClusterHistory::taken(Client& client) {
  history::Operation operation = std::move(*client.operation);
  client.operation.reset();
  return operation;
}

void ClusterHistory::step(unsigned number) {
  Client& client = clients_[number];
  if (client.operation && !cluster_.node(client.node).running()) {
    // Nobody will tell what became of it.
    history_.push_back(taken(client));
  }
  if (!cluster_.node(client.node).running()) move_to_running_node(client);
  if (client.operation) {
    if (redis::reply_bytes(client.wire->to_client) != 0) end(client);
  } else if (cluster_.world().now_us() >= client.next_at_us) {
    begin(number);
  }
}

void ClusterHistory::move_to_running_node(Client& client) {
  while (!cluster_.node(client.node).running()) client.node = (client.node + 1) % nodes_;
  client.wire = cluster_.connect_to_next_shard(client.node);
  client.next_at_us = cluster_.world().now_us() + kThinkUs;
}

void ClusterHistory::begin(unsigned number) {
  constexpr std::array kKinds = {Kind::get,  Kind::get,    Kind::get,    Kind::set, Kind::set,
                                 Kind::incr, Kind::set_nx, Kind::append, Kind::del};
  constexpr size_t kBlind = 5;  // the first of them
  Client& client = clients_[number];
  history::Operation operation;
  operation.client = number;
  operation.key = "key-" + std::to_string(below(options_.keys));
  operation.kind = kKinds[below(options_.partitions ? kBlind : kKinds.size())];
  if (options_.mostly_reads && below(3) != 0) operation.kind = Kind::get;
  if (options_.hashes && operation.kind == Kind::append) operation.kind = Kind::incr;
  if (history::has_argument(operation.kind)) operation.argument = std::to_string(++values_);
  operation.invoked = cluster_.world().now_us();
  client.wire->to_client.clear();
  SimNode::send(*client.wire, redis::encode_request(options_.hashes ? words_of_field(operation)
                                                                    : words_of(operation)));
  client.operation = std::move(operation);
}

void ClusterHistory::end(Client& client) {
  history::Operation operation = taken(client);
  client.next_at_us = cluster_.world().now_us() + below(kThinkUs);
  const std::string& reply = client.wire->to_client;
  for (const std::string_view refusal : {"-NOQUORUM", "-TRYAGAIN"}) {
    if (!reply.starts_with(refusal)) continue;
    ++refused_;
    return;
  }
  if (!reply.starts_with("-UNCERTAIN")) {
    operation.returned = cluster_.world().now_us();
    operation.result = result_of(reply);
    // HSET and HSETNX answer whether the field is new.
    const bool sets = operation.kind == Kind::set || operation.kind == Kind::set_nx;
    if (options_.hashes && sets && reply.starts_with(':')) {
      const bool done = operation.kind == Kind::set || reply == ":1\r\n";
      operation.result = done ? history::Result::ok() : history::Result::nil();
    }
  }
  history_.push_back(std::move(operation));
}

bool ClusterHistory::has_members_to_change() const {
  return joined_ < options_.joins || (options_.leaves && left_ < joined_);
}

void ClusterHistory::change_members() {
  if (cluster_.world().now_us() < next_move_us_ || !has_members_to_change()) return;
  if (joined_ < options_.joins) {
    let_join();
  } else {
    let_leave();
  }
}

// The next one, when the one before has. Some clients go over to it then.
void ClusterHistory::let_join() {
  if (!moving_) {
    moving_ = true;
    cluster_.join(nodes_);
  } else if (cluster_.joined(nodes_)) {
    moving_ = false;
    next_move_us_ = cluster_.world().now_us() + below(kDisturbanceUs);
    ++nodes_;
    ++joined_;
    for (Client& client : clients_) {
      if (client.operation || below(2) == 0) continue;
      client.node = nodes_ - 1;
      client.wire = cluster_.connect_to_next_shard(client.node);
    }
  }
}

// The node's clients stay until it has stopped.
void ClusterHistory::let_leave() {
  const unsigned last = nodes_ - 1;
  if (!moving_) {
    moving_ = true;
    cluster_.leave(last);
  } else if (cluster_.left(last)) {
    moving_ = false;
    next_move_us_ = cluster_.world().now_us() + below(kDisturbanceUs);
    if (cluster_.node(last).running()) cluster_.crash(last);  // The oracle does not stop it.
    --nodes_;
    ++left_;
  }
}

void ClusterHistory::disturb() {
  const uint64_t now = cluster_.world().now_us();
  if (now < next_disturbance_us_) return;
  next_disturbance_us_ = now + kDisturbanceUs / 2 + below(kDisturbanceUs);
  if (parted_) {
    cluster_.heal();
    parted_ = false;
  } else if (down_) {
    cluster_.start(*down_);
    down_.reset();
  } else if (options_.partitions && below(2) == 0) {
    const auto alone = static_cast<unsigned>(below(options_.nodes));
    std::vector<unsigned> others;
    for (unsigned i = 0; i < options_.nodes; ++i) {
      if (i != alone) others.push_back(i);
    }
    cluster_.part({alone}, others);
    parted_ = true;
    next_disturbance_us_ += kPartedUs;  // what is tried alone is to be given up
  } else if (options_.crashes && below(2) == 0) {
    down_ = static_cast<unsigned>(below(options_.nodes));
    cluster_.crash(*down_);
  } else if (options_.stops && below(2) == 0) {
    const uint64_t still_us = SimCluster::kDetectionUs + below(kStopUs);
    cluster_.pause(static_cast<unsigned>(below(options_.nodes)), still_us);
    next_disturbance_us_ += still_us;
  } else if (options_.pauses) {
    SimNode& node = cluster_.node(static_cast<unsigned>(below(options_.nodes)));
    SimLoop& loop = *node.shards()[pauses_++ % node.shards().size()].loop;
    loop.stand_still_until(now + below(kPauseUs));
  }
}

}  // namespace quorate::sim
