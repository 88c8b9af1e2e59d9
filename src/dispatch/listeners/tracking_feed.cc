#include "quorate/dispatch/listeners/tracking_feed.h"

#include <algorithm>
#include <iterator>
#include <optional>
#include <utility>

#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/listeners/tracking.h"
#include "quorate/object/codec.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kRenewalUs = 1'000'000;
constexpr uint64_t kForgottenUs = 5'000'000;  // a node that has not asked again for so long
constexpr uint64_t kFeedAnswerUs = 1'000'000;
// Of names in a message to another node; instead of more it is told that all keys are invalid.
constexpr size_t kNamesBytesMax = size_t{256} << 10;

std::string encode(const ChangedKeys& keys) {
  size_t bytes = 0;
  for (const std::string& name : keys.names) bytes += name.size();
  const bool all = keys.all || bytes > kNamesBytesMax;
  std::string message;
  object::ByteWriter out(message);
  out.byte(all ? 1 : 0);
  out.fixed64(keys.origin);
  for (size_t i = 0; !all && i < keys.names.size(); ++i) out.sized(keys.names[i]);
  return message;
}

std::optional<ChangedKeys> decode(std::string_view message) {
  object::ByteReader in(message);
  ChangedKeys keys;
  keys.all = in.byte() != 0;
  keys.origin = in.fixed64();
  while (in.ok() && !in.finished()) keys.names.emplace_back(in.sized());
  if (!in.ok()) return std::nullopt;
  return keys;
}

// A question to each node.
struct Round {
  TrackingFeed::Done done;
  size_t missing = 1;

  void one_ended() {
    if (--missing == 0 && done) done();
  }
};

}  // namespace

// ---- who wants to know

void TrackingFeed::add_shard(unsigned shard, Done done) {
  const bool anew = !has_shards_;
  shards_.resize(engine_.shards());
  shards_[shard] = has_shards_ = true;
  listen();
  ask_nodes(anew, std::move(done));
  if (renewal_ != nullptr || engine_.shard_cluster() == nullptr) return;
  renewal_ =
      engine_.loop().start_timer(kRenewalUs, kRenewalUs, [this] { ask_nodes(false, nullptr); });
}

void TrackingFeed::remove_shard(unsigned shard) {
  shards_[shard] = false;
  has_shards_ = std::ranges::find(shards_, true) != shards_.end();
  if (has_shards_) return;
  renewal_ = nullptr;
  numbers_.clear();
  listen();
}

void TrackingFeed::listen() {
  const bool wanted = has_shards_ || !nodes_.empty();
  if (wanted == std::exchange(listening_, wanted)) return;
  coordinator::KeySpace& keys = engine_.coordinator().keys();
  wanted ? keys.tell_of_changes(*this) : keys.stop_telling(*this);
}

// ---- changes

void TrackingFeed::changed(const object::Key& key) {
  if (changed_.empty() || changed_.back() != key.name) changed_.emplace_back(key.name);
}

void TrackingFeed::command_ended(uint64_t origin) { add(std::exchange(changed_, {}), origin); }

void TrackingFeed::flushed() {
  if (listening_) turn_.push_back({.all = true});
}

void TrackingFeed::add(std::vector<std::string> names, uint64_t origin) {
  if (turn_.empty() || turn_.back().all || turn_.back().origin != origin) {
    turn_.push_back({.names = std::move(names), .origin = origin});
  } else {
    std::ranges::move(names, std::back_inserter(turn_.back().names));
  }
}

void TrackingFeed::tell_turn() {
  for (ChangedKeys& keys : std::exchange(turn_, {})) {
    tell(std::make_shared<ChangedKeys>(std::move(keys)));
  }
}

// On a lone node the shards have it before the client is answered that made the change.
void TrackingFeed::tell(const Shared& keys) {
  if (!engine_.clustered()) return tell_shards(keys);
  engine_.coordinator().after_turn(engine_.loop(), [this, keys] {
    tell_shards(keys);
    tell_nodes(*keys);
  });
}

void TrackingFeed::tell_shards(const Shared& keys) {
  for (unsigned shard = 0; shard < shards_.size(); ++shard) {
    if (!shards_[shard]) continue;
    ShardEngine& there = engine_.engine(shard);
    there.loop().post([&there, keys] { there.tracking().invalidate(*keys); });
  }
}

// ---- other nodes

void TrackingFeed::serve(cluster::PeerCalls& calls) {
  calls.serve(cluster::PeerService::tracking,
              [this](const object::NodeId& from, std::string_view question,
                     cluster::PeerCalls::Reply reply) {
                std::string answer;
                if (question.empty()) {
                  object::ByteWriter(answer).fixed64(number_for(from));
                } else {
                  auto keys = decode(question);
                  if (!keys) return;
                  tell_shards(std::make_shared<ChangedKeys>(std::move(*keys)));
                }
                reply(answer);
              });
}

uint64_t TrackingFeed::number_for(const object::NodeId& id) {
  Node& node = nodes_[id];
  if (node.until_us < now_us()) node.number = engine_.random().next();
  node.until_us = now_us() + kForgottenUs;
  listen();
  return node.number;
}

void TrackingFeed::tell_nodes(const ChangedKeys& keys) {
  const uint64_t now = now_us();
  boost::unordered::erase_if(nodes_, [now](const auto& of) { return of.second.until_us < now; });
  listen();
  const std::string message = encode(keys);
  const auto nodes = nodes_;  // one that cannot be reached is forgotten at once
  for (const auto& [id, node] : nodes) tell_node(id, node.number, message);
}

void TrackingFeed::tell_node(const object::NodeId& id, uint64_t number, std::string_view message) {
  engine_.shard_cluster()->calls().call(
      id, cluster::PeerService::tracking, message,
      cluster::CallTimeout::while_healthy(kFeedAnswerUs),
      [this, id, number](const cluster::PeerCalls::Response& answer) {
        const auto at = nodes_.find(id);
        if (!answer && at != nodes_.end() && at->second.number == number) nodes_.erase(at);
      });
}

// `anew`: no client here has tracked a key yet, so none can have missed a change.
void TrackingFeed::ask_nodes(bool anew, Done done) {
  const auto round = std::make_shared<Round>(std::move(done));
  if (!engine_.clustered()) return round->one_ended();
  coordinator::ShardCluster& cluster = *engine_.shard_cluster();
  const auto view = cluster.view();
  for (const auto& node : view->members()) {
    if (node.id == view->self_id()) continue;
    ++round->missing;
    cluster.calls().call(node.id, cluster::PeerService::tracking, {},
                         cluster::CallTimeout::while_healthy(kFeedAnswerUs),
                         [this, round, id = node.id, anew](cluster::PeerCalls::Response answer) {
                           object::ByteReader in(answer ? *answer : std::string_view());
                           const uint64_t number = in.fixed64();
                           if (in.finished()) answered(id, number, anew);
                           round->one_ended();
                         });
  }
  round->one_ended();
}

void TrackingFeed::answered(const object::NodeId& id, uint64_t number, bool anew) {
  if (!has_shards_) return;
  const auto [at, first] = numbers_.try_emplace(id, number);
  const bool missed = first ? !anew : std::exchange(at->second, number) != number;
  if (missed) tell_shards(std::make_shared<ChangedKeys>(ChangedKeys{.all = true}));
}

}  // namespace quorate::redis
