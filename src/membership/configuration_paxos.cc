#include "membership/configuration_paxos.h"

#include <algorithm>
#include <utility>

#include "membership/gossip_lane.h"

namespace quorate::server {
namespace {

using cluster::Configuration;
using object::NodeId;

constexpr std::string_view kAcceptorSetting = "acceptor";
// Messages may be lost, and an acceptor may need a moment to sync the parent configuration.
constexpr uint64_t kPaxosResendUs = 50'000;
// The acceptors sync a file before they respond.
constexpr uint64_t kPaxosPhaseTimeoutUs = 10'000'000;

// Configuration 1 must continue the placement that the acceptor has used so far, if it has any.
bool continues(const Configuration& value, const Configuration& current) {
  const auto is_given_up = [&](const cluster::RingMember& of) { return value.has_given_up(of.id); };
  return current.is_chosen() || std::ranges::all_of(current.active.members, is_given_up) ||
         (value.active == current.active && value.other == current.other);
}

}  // namespace

bool Acceptors::has_quorum(const std::function<bool(const NodeId&)>& votes,
                           const std::function<bool(const NodeId&)>& is_sound) const {
  const auto counts = [&](const NodeId& node) { return votes(node) && is_sound(node); };
  return std::ranges::all_of(required, votes) ||
         std::cmp_greater_equal(std::ranges::count_if(all, counts), majority);
}

// ---- messages

void ConfigurationPaxos::send(const NodeId& to, uint8_t type, const Message& message) {
  if (to != parts_.self) {
    parts_.links.send(to, type, wire::encode(message));
    return;
  }
  parts_.loop.post(
      [this, type, body = wire::encode(message)] { receive(parts_.self, type, body); });
}

bool ConfigurationPaxos::receive(const NodeId& from, uint8_t type, std::string_view body) {
  if (type != kPaxosRequest && type != kPaxosResponse) return false;
  auto message = wire::decode<Message>(body);
  if (!message) return true;
  if (type == kPaxosResponse) {
    count(from, *std::move(message));
  } else {
    parts_.file.when_idle([this, from, request = *std::move(message)] { vote(from, request); });
  }
  return true;
}

// ---- the acceptor

// A node that was removed or has joined another cluster has a new key, and votes afresh.
ConfigurationPaxos::Message ConfigurationPaxos::load() const {
  object::ByteReader in(parts_.file.value_of(kAcceptorSetting));
  if (in.fixed64() != parts_.cluster_key || !in.ok()) return {};
  return wire::decode<Message>(in.raw(in.remaining())).value_or(Message());
}

void ConfigurationPaxos::store(const Message& state, std::function<void(bool)> done) {
  if (state == load()) return done(true);
  std::string value;
  object::ByteWriter(value).fixed64(parts_.cluster_key);
  parts_.file.save_value(
      kAcceptorSetting, value + wire::encode(state),
      [done = std::move(done)](const runtime::Status& saved) { done(saved.has_value()); });
}

void ConfigurationPaxos::set_may_have_forgotten(bool value, std::function<void(bool)> done) {
  parts_.file.when_idle([this, value, done = std::move(done)] {
    Message state = load();
    state.may_have_forgotten = value;
    store(state, done);
  });
}

void ConfigurationPaxos::vote(const NodeId& proposer, const Message& request) {
  if (request.parent != parts_.current.version()) {
    if (proposer != parts_.self) parts_.on_mismatch(proposer);
    return;
  }
  Message state = load();
  if (state.parent != request.parent)
    state = {.parent = request.parent, .may_have_forgotten = state.may_have_forgotten};
  if (request.value && request.value != state.value && !continues(*request.value, parts_.current))
    return;
  state.promised = std::max(state.promised, request.promised);
  if (request.value && request.promised == state.promised) {
    state.accepted = request.promised;
    state.value = request.value;
  }
  store(state, [this, proposer, state](bool is_saved) {
    if (is_saved) send(proposer, kPaxosResponse, state);
  });
}

// ---- the proposer

runtime::Async<runtime::Result<Configuration>> ConfigurationPaxos::propose(Configuration value,
                                                                           Acceptors acceptors) {
  highest_round_ = std::max(highest_round_, load().promised.round) + 1;
  Message request{parts_.current.version(), {highest_round_, parts_.random.next()}};
  const bool is_promised = co_await poll(request, acceptors);
  if (!is_promised) co_return runtime::fail(runtime::ErrorCode::no_quorum, "too few promises");

  const auto latest =
      std::ranges::max_element(votes_, {}, [](const auto& vote) { return vote.second.accepted; });
  request.value = latest->second.value.value_or(std::move(value));
  const bool is_accepted = co_await poll(request, acceptors);
  if (!is_accepted) co_return runtime::fail(runtime::ErrorCode::uncertain, "too few votes");
  co_return *std::move(request.value);
}

runtime::Async<bool> ConfigurationPaxos::poll(Message request, Acceptors acceptors) {
  request_ = request;
  votes_.clear();
  const auto has_quorum = [this, acceptors] {
    return acceptors.has_quorum(
        [this](const NodeId& node) { return votes_.contains(node); },
        [this](const NodeId& node) { return !votes_.at(node).may_have_forgotten; });
  };
  const uint64_t until_us = parts_.loop.clock().monotonic_us() + kPaxosPhaseTimeoutUs;
  while (request.parent == parts_.current.version() &&
         parts_.loop.clock().monotonic_us() < until_us) {
    runtime::Future<bool> is_decided(parts_.loop);
    is_decided.set_after(kPaxosResendUs, false);
    on_response_ = [has_quorum, decide = is_decided.setter()](bool is_granted) {
      if (!is_granted || has_quorum()) decide(true);
    };
    for (const NodeId& acceptor : acceptors.all) {
      if (!votes_.contains(acceptor)) send(acceptor, kPaxosRequest, request);
    }
    const bool has_ended = co_await is_decided;
    if (has_ended || has_quorum()) break;
  }
  co_return has_quorum();
}

void ConfigurationPaxos::count(const NodeId& acceptor, Message response) {
  highest_round_ = std::max(highest_round_, response.promised.round);
  if (!request_ || response.parent != request_->parent) return;
  const Ballot& own = request_->promised;
  if (response.promised > own) return on_response_(false);
  if ((request_->value ? response.accepted : response.promised) != own) return;
  votes_.insert_or_assign(acceptor, std::move(response));
  on_response_(true);
}

}  // namespace quorate::server
