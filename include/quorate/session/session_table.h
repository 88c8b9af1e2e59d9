// SessionTable owns the client connections of one shard, by client id.
//
// It opens and drains them. At the end of each turn (one pass of the event loop) it runs their
// input and sends their replies. It also has the state that they share: the turn's input, the
// pause, and the limits on their work and their memory. Thread: the shard's.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/cluster/peer_calls.h"
#include "quorate/engine/connected_clients.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/runtime/loop.h"
#include "quorate/runtime/stream.h"
#include "quorate/session/connection/client_pause.h"
#include "quorate/session/connection/definition_refresh.h"
#include "quorate/session/connection/placement_gate.h"
#include "quorate/session/connection/turn_limit.h"
#include "quorate/session/routing/completed_scripts.h"
#include "quorate/session/session.h"

namespace quorate::redis {

class DirectRequests;
class Forwarder;
class PeerRequests;
class PopParking;
class ShardEngine;

class SessionTable final : public ConnectedClients {
 public:
  // The sessions use the services of `engine`. `replica_left` is called when the connection of a
  // Redis replica has closed.
  SessionTable(ShardEngine& engine, std::function<void(uint64_t client_id)> replica_left);
  ~SessionTable() override;
  SessionTable(const SessionTable&) = delete;
  SessionTable& operator=(const SessionTable&) = delete;

  void open(std::unique_ptr<runtime::Stream> stream, uint64_t client_id,
            InternalClient internal_client = InternalClient::no);
  // Opens a session for an internal client, and chooses its id.
  void open_internal(std::unique_ptr<runtime::Stream> stream);
  // Returns null if the client has disconnected or belongs to another shard.
  std::shared_ptr<Session> find(uint64_t client_id) const;
  bool contains(uint64_t client_id) const { return sessions_.contains(client_id); }
  size_t size() const { return sessions_.size(); }
  // These iterate over pairs of client id and session.
  auto begin() const { return sessions_.begin(); }
  auto end() const { return sessions_.end(); }

  ClientPause& pause() { return pause_; }
  const ClientPause& pause() const { return pause_; }
  const PlacementGate& gate() const { return gate_; }
  const FlightBudget& flight_budget() const { return connections_.flight_budget; }

  // ConnectedClients
  const ClientState* state_of(uint64_t id) const override;
  std::vector<uint64_t> ids() const override;
  std::string describe(uint64_t id) const override;
  void push(uint64_t id, std::string_view message) override;
  void close(uint64_t id) override { find(id)->close(); }
  bool pin(uint64_t id) override;
  void check_drained() override;

  // ---- shutdown

  // Announces that the node will stop in so many seconds. Each client that has asked for it gets a
  // MOVING message that names another node. Returns the number of those clients.
  size_t send_clients_away(uint64_t seconds);
  // Accepts no more requests. Calls `done` when all received requests have their replies and no
  // distributed transaction has locks on this shard, but after one second at the latest.
  void drain(runtime::Task done);
  // Closes all sessions except one that has sent SHUTDOWN and waits for the process to end.
  void close_all();

  // ---- for the owner of the table

  // Serves the requests that other nodes send for their clients. REQUIRES: `calls` outlives it.
  void serve_peers(cluster::PeerCalls& calls);
  // Runs the requests that were parsed so far in this pass of the event loop.
  void run_parsed_requests();
  // Like run_parsed_requests(), and then starts the requests that other nodes have sent in this
  // pass of the event loop, and sends the requests that are queued for other nodes.
  void run_turn();
  // Sends the clients' replies. Call it in each event loop pass, after the journal was written.
  void flush();
  // Enforces `timeout` and the soft output limits, and frees idle buffers. It is called once a
  // second.
  void check_timeouts();
  // Applies a change of the ACL users to all sessions; see Session::refresh_user().
  void refresh_users(bool reauthenticate);
  // Ends all blocking pops with -UNBLOCKED.
  void fail_blocking_pops();
  // Moves the waits of all blocking pops to the current owners of their keys.
  void reroute_blocking_pops();
  void for_each_blocking_pop(void (BlockingPop::*tell)());
  // Applies a new state of the colocation rules to the shard; see PlacementGate::follow().
  void follow_rules(const cluster::Colocation& state, bool has_served);

 private:
  static ClientPause& pause_of(ShardEngine& engine);
  static Forwarder& forwarder_of(ShardEngine& engine);
  static PopParking& parking_of(ShardEngine& engine);
  void remove(uint64_t client_id);
  // Returns a copy of the matching sessions, for a loop that may close some of them.
  template <class Predicate>
  std::vector<std::shared_ptr<Session>> sessions_where(Predicate matches) const;

  DispatchEnv& env_;
  std::function<void(uint64_t client_id)> replica_left_;
  Connection::Shared connections_;
  TurnLimit turn_limit_;
  TurnInput turn_input_;
  ClientPause pause_;
  DefinitionRefresh definitions_{env_};
  PlacementGate gate_;
  CompletedScripts completed_scripts_;
  std::unique_ptr<PopParking> parking_;
  std::unique_ptr<DirectRequests> direct_requests_;
  std::unique_ptr<Forwarder> forwarder_;
  std::unique_ptr<PeerRequests> peer_requests_;
  const Session::Services services_;
  boost::unordered_flat_map<uint64_t, std::shared_ptr<Session>> sessions_;
  std::vector<std::shared_ptr<Connection>> flushing_;
  runtime::Task drained_;  // null unless a drain is under way
  std::unique_ptr<runtime::Timer> drain_deadline_;
};

}  // namespace quorate::redis
