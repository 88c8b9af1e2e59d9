// ReplicatorRig: one node with a store and a Replicator, and another that answers changes as a test
// says.
#pragma once

#include <gtest/gtest.h>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/coordinator/locks/shard_scheduler.h"
#include "quorate/coordinator/replication/replicator.h"

#include "coordinator/shard_rig.h"
#include "simulator/sim_network.h"

namespace quorate::coordinator {

class ReplicatorRig : public testing::Test {
 protected:
  using PeerCalls = cluster::PeerCalls;
  using NodeId = object::NodeId;
  using Verdict = Replicator::Verdict;
  using Applied = repair::ReplicaAccess::Applied;

  static constexpr uint16_t kPort = 16379;
  static constexpr unsigned kOther = 77;
  static constexpr uint64_t kSecond = 1'000'000;

  static NodeId id_of(unsigned number) {
    NodeId id{};
    id.fill(static_cast<uint8_t>(number));
    return id;
  }

  struct Directory final : cluster::PeerDirectory, ActorDirectory {
    explicit Directory(object::ActorTable& of) : actors(of) {}
    std::optional<cluster::NodeAddress> address_of(const NodeId& node) override {
      return cluster::NodeAddress{sim::SimNetwork::ip(node[0]), 6379, kPort};
    }
    runtime::Status judge(const cluster::PeerHello& /*peer*/) override { return {}; }
    void on_up(const NodeId& node) override {
      if (replicator != nullptr) replicator->on_up(node);
    }
    void intern(std::vector<object::Actor> of, Done done) override {
      std::vector<object::ActorId> handles;
      for (const object::Actor& actor : of) handles.push_back(actors.intern(actor));
      done(std::move(handles));
    }

    object::ActorTable& actors;
    Replicator* replicator = nullptr;
  };

  static cluster::PeerLinksSettings links_of(unsigned number) {
    cluster::PeerLinksSettings settings;
    settings.hello.cluster_name = "test";
    settings.hello.node = id_of(number);
    settings.hello.lane = cluster::PeerLane::data;
    return settings;
  }

  ReplicatorRig() : network_(rig_.world), directory_(rig_.actors) {
    ShardRig::Shard& shard = rig_.shards[0];
    connector_ = network_.connector(*shard.loop);
    calls_ = std::make_unique<PeerCalls>(
        PeerCalls::Parts{*shard.loop, *connector_, *shard.random, directory_}, links_of(1));
    ReplicatorSettings settings;
    settings.unacknowledged_bytes_max = 4096;
    replicator_ = std::make_unique<Replicator>(
        Replicator::Parts{*shard.loop, *calls_, *shard.scheduler, rig_.actors, directory_},
        settings);
    directory_.replicator = replicator_.get();
    shard.scheduler->set_barrier(replicator_.get());
    shard.store->subscribe(storage::StoreEvent::local_change, *replicator_);
    shard.loop->set_turn_end([this, scheduler = shard.scheduler.get()] {
      (void)scheduler->end_turn();
      calls_->flush();
    });
    network_.listen(*shard.loop, kPort, [this](std::unique_ptr<runtime::Stream> stream) {
      calls_->links().accept(std::move(stream));
    });
    replicator_->set_map(map_of(1));
  }
  ~ReplicatorRig() override {
    rig_.shards[0].store->unsubscribe(storage::StoreEvent::local_change, *replicator_);
    rig_.shards[0].scheduler->set_barrier(nullptr);
    rig_.shards[0].loop->set_turn_end([] {});
  }

  // The other node holds every slot, and so many of it are to have each change.
  static std::shared_ptr<const ReplicaMap> map_of(unsigned needed) {
    auto map = std::make_shared<ReplicaMap>();
    map->peers = {id_of(kOther)};
    map->down = {false};
    map->groups = {{{{0}, needed}, true}};
    map->group_of_slot.assign(object::kSlots, 0);
    return map;
  }

  // The other node answers each message of changes with this.
  void answer_with(std::optional<Verdict> verdict) {
    verdict_ = verdict;
    if (other_calls_ != nullptr) return;
    other_loop_ = rig_.world.make_loop(kOther);
    other_connector_ = network_.connector(*other_loop_);
    other_random_ = runtime::make_seeded_random(9);
    other_calls_ = std::make_unique<PeerCalls>(
        PeerCalls::Parts{*other_loop_, *other_connector_, *other_random_, other_directory_},
        links_of(kOther));
    other_calls_->serve(cluster::PeerService::replicate,
                        [this](const NodeId&, std::string_view body, PeerCalls::Reply reply) {
                          received_.emplace_back(body);
                          if (!verdict_) return;
                          const char byte = static_cast<char>(*verdict_);
                          reply({&byte, 1});
                        });
    network_.listen(*other_loop_, kPort, [this](std::unique_ptr<runtime::Stream> stream) {
      other_calls_->links().accept(std::move(stream));
    });
    other_loop_->set_turn_end([this] { other_calls_->flush(); });
  }

  void set(const std::string& name, const std::string& value) {
    ShardRig::Shard& shard = rig_.shards[0];
    shard.loop->post([&, name, value] {
      KeyRef ref = shard.scheduler->keys().open(rig_.key(name));
      shard.scheduler->keys().put(ref, value, 0);
    });
  }
  bool nothing_pending() const {
    return replicator_->pending_from() == WriteQuorumTracker::kNothingPending;
  }

  ShardRig rig_;
  sim::SimNetwork network_;
  Directory directory_;
  std::unique_ptr<runtime::Connector> connector_;
  std::unique_ptr<PeerCalls> calls_;
  std::unique_ptr<Replicator> replicator_;

  object::ActorTable other_actors_;
  Directory other_directory_{other_actors_};
  std::unique_ptr<sim::SimLoop> other_loop_;
  std::unique_ptr<runtime::Connector> other_connector_;
  std::unique_ptr<runtime::Random> other_random_;
  std::unique_ptr<PeerCalls> other_calls_;
  std::optional<Verdict> verdict_;
  std::vector<std::string> received_;
};

}  // namespace quorate::coordinator
