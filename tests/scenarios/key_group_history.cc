#include "scenarios/key_group_history.h"

#include <algorithm>
#include <array>
#include <utility>

#include "history/linearizability.h"

namespace quorate::sim {
namespace {

constexpr uint64_t kGroupStepUs = 200;
constexpr uint64_t kGroupThinkUs = 20'000;
constexpr uint64_t kGroupFaultUs = 1'000'000;
constexpr uint64_t kGroupRunUs = 600'000'000;

// The last of so many replies, or nothing while some are missing.
std::string_view last_of_replies(std::string_view replies, size_t count) {
  std::string_view last;
  for (size_t i = 0; i < count; ++i) {
    last = replies.substr(0, redis::reply_bytes(std::string(replies)));
    replies.remove_prefix(last.size());
  }
  return last;
}

history::Result result_of_bulk(std::string_view reply) {
  if (reply == redis::kNull) return history::Result::nil();
  reply.remove_prefix(reply.find('\n') + 1);
  return history::Result::value(std::string(reply.substr(0, reply.size() - 2)));
}

// A mix is a value that no client has written.
history::Result result_of_array(std::string_view reply, int count) {
  const std::string_view elements = reply.substr(reply.find('\n') + 1);
  const std::string_view first = last_of_replies(elements, 1);
  std::string equal;
  for (int i = 0; i < count; ++i) equal += first;
  return elements == equal ? result_of_bulk(first) : history::Result::value(std::string(reply));
}

}  // namespace

KeyGroupHistory::KeyGroupHistory(uint64_t seed, KeyGroupOptions options)
    : options_(options),
      random_(runtime::make_seeded_random(seed * 13 + 3)),
      cluster_(seed, options.nodes, options.quorum, {.delay = {0, 3'000}}) {
  cluster_.set_up(options.setup);
  if (seed % 2 == 0) cluster_.options().policy = storage::SyncPolicy::always;
}

std::string KeyGroupHistory::run() {
  cluster_.start();
  cluster_.world().run_for(3'000'000);
  for (unsigned i = 0; i < options_.clients; ++i) {
    clients_.push_back({i % options_.nodes, cluster_.connect_to_next_shard(i % options_.nodes)});
  }
  next_disturbance_us_ = cluster_.world().now_us() + below(kGroupFaultUs);
  const auto is_busy = [](const Client& client) { return client.operation.has_value(); };
  while (begun_ < options_.operations || std::ranges::any_of(clients_, is_busy)) {
    if (cluster_.world().now_us() > kGroupRunUs) return "commands do not end";
    cluster_.world().run_for(kGroupStepUs);
    for (unsigned i = 0; i < clients_.size(); ++i) step(i);
    disturb();
  }
  const history::Report report = history::check_linearizability(history_);
  return report.linearizable() ? "" : report.text();
}

void KeyGroupHistory::step(unsigned number) {
  Client& client = clients_[number];
  if (!cluster_.node(client.node).running()) {
    if (client.operation) history_.push_back(*client.operation);
    const unsigned next = (client.node + 1) % options_.nodes;
    client = {next, cluster_.connect_to_next_shard(next)};
  }
  if (client.operation) {
    const std::string_view reply = last_of_replies(client.wire->to_client, client.replies);
    if (!reply.empty()) end(client, *client.operation, reply);
  } else if (begun_ < options_.operations && cluster_.world().now_us() >= client.next_at_us) {
    begin(number);
  }
}

void KeyGroupHistory::begin(unsigned number) {
  using history::Kind;
  constexpr std::array<std::pair<Command, Kind>, 10> kCommands{{{Command::mset, Kind::set},
                                                                {Command::transaction, Kind::set},
                                                                {Command::del, Kind::del},
                                                                {Command::mset, Kind::set},
                                                                {Command::mget, Kind::get},
                                                                {Command::mget, Kind::get},
                                                                {Command::exists, Kind::get},
                                                                {Command::get, Kind::get},
                                                                {Command::get, Kind::get},
                                                                {Command::get, Kind::get}}};
  Client& client = clients_[number];
  history::Operation operation;
  operation.client = number;
  operation.key = "group-" + std::to_string(below(options_.groups));
  const auto [command, kind] = kCommands[below(kCommands.size())];
  client.command = command;
  operation.kind = kind;
  ++begun_;
  if (kind == Kind::set) operation.argument = std::to_string(begun_);
  operation.invoked = cluster_.world().now_us();
  client.wire->to_client.clear();
  const std::vector<redis::Words> all = requests(client, operation);
  for (const redis::Words& words : all) SimNode::send(*client.wire, redis::encode_request(words));
  client.replies = all.size();
  client.operation = std::move(operation);
}

std::vector<redis::Words> KeyGroupHistory::requests(Client& client,
                                                    const history::Operation& operation) {
  redis::Words keys;
  for (int i = 0; i < kGroupKeys; ++i) keys.push_back(operation.key + ":" + std::to_string(i));
  std::swap(keys[0], keys[below(kGroupKeys)]);
  if (client.command == Command::get) {
    const auto key = std::ranges::find_if(keys, [&](const std::string& name) {
      return options_.gets_at_any_node || cluster_.leader_of(client.node, name) == client.node;
    });
    if (key != keys.end()) return {{"GET", *key}};
    client.command = Command::mget;
  }
  if (client.command == Command::transaction) {
    std::vector<redis::Words> all{{"MULTI"}};
    for (const std::string& key : keys) all.push_back({"SET", key, operation.argument});
    all.push_back({"EXEC"});
    return all;
  }
  constexpr std::array kNames{"MSET", "", "DEL", "MGET", "EXISTS"};
  redis::Words words{kNames[static_cast<size_t>(client.command)]};
  for (const std::string& key : keys) {
    words.push_back(key);
    if (client.command == Command::mset) words.push_back(operation.argument);
  }
  return {words};
}

void KeyGroupHistory::end(Client& client, history::Operation operation, std::string_view reply) {
  using history::Result;
  client.operation.reset();
  client.next_at_us = cluster_.world().now_us() + below(kGroupThinkUs);
  if (reply.starts_with('-')) {
    ++errors_;
    if (reply.starts_with("-UNCERTAIN")) history_.push_back(std::move(operation));
    return;
  }
  const bool all = reply == redis::integer(kGroupKeys), none = reply == redis::integer(0);
  switch (client.command) {
    case Command::mset:
    case Command::transaction:
      operation.result = Result::ok();
      break;
    case Command::del:
      operation.result = Result::of(all ? 1 : none ? 0 : -1);
      break;
    case Command::mget:
      operation.result = result_of_array(reply, kGroupKeys);
      break;
    case Command::exists:
      if (all) return;  // the checker knows no read that returns any value
      operation.result = none ? Result::nil() : Result::value(std::string(reply));
      break;
    case Command::get:
      operation.result = result_of_bulk(reply);
      break;
  }
  operation.returned = cluster_.world().now_us();
  history_.push_back(std::move(operation));
}

void KeyGroupHistory::disturb() {
  using Faults = KeyGroupOptions::Faults;
  const uint64_t now = cluster_.world().now_us();
  if (options_.faults == Faults::none || now < next_disturbance_us_) return;
  next_disturbance_us_ = now + kGroupFaultUs / 2 + below(2 * kGroupFaultUs);
  if (faulty_) {
    options_.faults == Faults::crashes ? cluster_.start(*faulty_) : cluster_.heal();
    faulty_.reset();
    return;
  }
  const auto node = static_cast<unsigned>(below(options_.nodes));
  faulty_ = node;
  if (options_.faults == Faults::crashes) return cluster_.crash(node);
  std::vector<unsigned> others;
  for (unsigned i = 0; i < options_.nodes; ++i) {
    if (i != node) others.push_back(i);
  }
  cluster_.part({node}, others);
}

}  // namespace quorate::sim
