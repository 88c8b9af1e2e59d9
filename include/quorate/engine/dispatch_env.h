// DispatchEnv is the environment of a request that is routed or runs in a transaction. To the
// ShardEnv it adds the services that run commands and publish their effects.
//
// The objects of such a request live only as long as it does, and continue on other shards, where
// they need those shards' services. So they take this class instead of each service.
//
// Thread: the shard's.
#pragma once

#include "quorate/engine/shard_env.h"

namespace quorate::redis {

class BatchOrder;
class CommandRunner;
class KeyWaits;
class Outbox;
class PeerKeyWaits;
class Subscriptions;
class Tracking;
class TrackingFeed;
class TransactionParticipant;
class TurnEffects;

class DispatchEnv : public ShardEnv {
 public:
  CommandRunner& runner() { return *dispatch_.runner; }
  BatchOrder& batch_order() { return *dispatch_.batch_order; }
  TurnEffects& effects() { return *dispatch_.effects; }
  Outbox& outbox() { return *dispatch_.outbox; }
  Subscriptions& subscriptions() { return *dispatch_.subscriptions; }
  KeyWaits& key_waits() const { return *dispatch_.key_waits; }
  Tracking& tracking() { return *dispatch_.tracking; }
  TrackingFeed& tracking_feed() { return *dispatch_.tracking_feed; }
  // REQUIRES, of both: shard_cluster() is not null.
  PeerKeyWaits& peer_key_waits() { return *dispatch_.peer_key_waits; }
  TransactionParticipant& participant() { return *dispatch_.participant; }

  struct DispatchServices {
    CommandRunner* runner = nullptr;
    BatchOrder* batch_order = nullptr;
    TurnEffects* effects = nullptr;
    Outbox* outbox = nullptr;
    Subscriptions* subscriptions = nullptr;
    KeyWaits* key_waits = nullptr;
    Tracking* tracking = nullptr;
    TrackingFeed* tracking_feed = nullptr;
    PeerKeyWaits* peer_key_waits = nullptr;
    TransactionParticipant* participant = nullptr;
  };

 protected:
  using ShardEnv::ShardEnv;
  ~DispatchEnv() = default;

  DispatchServices& dispatch_services() { return dispatch_; }

 private:
  DispatchServices dispatch_;
};

}  // namespace quorate::redis
