// ShardEngine is a shard with all its services. It is for the code that assembles a shard, and for
// commands about the server, such as INFO and CLIENT. All other code takes a ShardEnv and the
// services that it uses, which the layout test enforces.
//
// The services are defined above this folder. server::ShardAssembly constructs and owns them.
//
// Thread: the shard's.
#pragma once

#include <functional>
#include <memory>
#include <utility>

#include "quorate/engine/dispatch_env.h"
#include "quorate/engine/sharded.h"

namespace quorate::runtime {
class StreamRelay;
}

namespace quorate::redis {

class AccessControl;
class AclUsers;
class ChangeFeeds;
class CommandTimes;
class FunctionLibraries;
class KeyMover;
class LabelIndex;
class RedirectTargets;
class ReplicationStream;
class RuleChanges;
class ScriptLibrary;
class SessionTable;
class ShardRegions;
class ShardSearch;
class SnapshotParticipant;
class SpanningWrites;

class ShardEngine final : public DispatchEnv {
 public:
  struct Services {
    AclUsers* users = nullptr;
    AccessControl* access = nullptr;
    CommandTimes* times = nullptr;
    ScriptLibrary* scripts = nullptr;
    FunctionLibraries* functions = nullptr;
    RedirectTargets* redirect_targets = nullptr;
    ChangeFeeds* change_feeds = nullptr;
    ReplicationStream* outgoing = nullptr;
    SessionTable* sessions = nullptr;
    SnapshotParticipant* snapshots = nullptr;
    KeyMover* key_mover = nullptr;
    RuleChanges* rule_changes = nullptr;
    SpanningWrites* spanning_writes = nullptr;
    ShardSearch* search = nullptr;
    ShardRegions* regions = nullptr;
    runtime::StreamRelay* relay = nullptr;
    runtime::Connector* connector = nullptr;  // for MIGRATE, which is refused without it
  };

  ShardEngine(Parts parts, unsigned shard, EngineSettings settings)
      : DispatchEnv(parts, shard, std::move(settings)) {}

  // The owner fills both in before the first connection.
  Services& services() { return services_; }
  using DispatchEnv::dispatch_services;
  // Addresses the service that `Find` returns for each engine.
  template <auto Find>
  auto sharded() {
    const auto of = [](ShardEnv& env) -> auto& {
      return std::invoke(Find, static_cast<ShardEngine&>(env));
    };
    return Sharded(*this, +of);
  }

  SessionTable& sessions() const { return *services_.sessions; }
  AclUsers& users() { return *services_.users; }
  AccessControl& access() { return *services_.access; }
  ScriptLibrary& scripts() { return *services_.scripts; }
  FunctionLibraries& functions() { return *services_.functions; }
  RedirectTargets& redirect_targets() { return *services_.redirect_targets; }
  CommandTimes& times() { return *services_.times; }
  ChangeFeeds& change_feeds() { return *services_.change_feeds; }
  SnapshotParticipant& snapshots() { return *services_.snapshots; }
  KeyMover& key_mover() { return *services_.key_mover; }
  RuleChanges& rule_changes() { return *services_.rule_changes; }
  SpanningWrites& spanning_writes() { return *services_.spanning_writes; }
  ShardSearch& search() { return *services_.search; }
  runtime::StreamRelay& relay() { return *services_.relay; }
  // Returns null without a shard_cluster().
  ShardRegions* regions() { return services_.regions; }
  // The stream for Redis replicas of this node. REQUIRES: this is shard 0.
  ReplicationStream& outgoing() {
    QUORATE_ASSERT(shard() == 0);
    return *services_.outgoing;
  }
  // The index of the labels of time series. It is null until the first query creates it.
  std::shared_ptr<LabelIndex>& label_index() { return label_index_; }

 private:
  Services services_;
  std::shared_ptr<LabelIndex> label_index_;
};

// The cast is safe because no other class can construct a ShardEnv.
inline ShardEngine& engine_of(const CommandContext& context) {
  return static_cast<ShardEngine&>(context.env);
}

}  // namespace quorate::redis
