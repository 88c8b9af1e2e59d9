#include "quorate/session/session_table.h"

#include <algorithm>
#include <ranges>

#include "quorate/dispatch/notifications/maintenance_notifications.h"
#include "quorate/dispatch/routing/peer_requests.h"
#include "quorate/dispatch/transactions/transaction_participant.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/session/client_line.h"

#include "session/blocking/blocking_pop.h"
#include "session/blocking/pop_parking.h"
#include "session/routing/direct_requests.h"
#include "session/routing/forwarder.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kDrainTimeoutUs = 1'000'000;
// A connection that has been idle for this long frees its reply buffer.
constexpr uint64_t kIdleBufferMs = 2000;

bool any_session(const Session& /*session*/) { return true; }
bool has_blocking_pop(const Session& session) { return session.blocking_pop() != nullptr; }

}  // namespace

ClientPause& SessionTable::pause_of(ShardEngine& engine) { return engine.sessions().pause_; }
Forwarder& SessionTable::forwarder_of(ShardEngine& engine) { return *engine.sessions().forwarder_; }
PopParking& SessionTable::parking_of(ShardEngine& engine) { return *engine.sessions().parking_; }

SessionTable::SessionTable(ShardEngine& engine,
                           std::function<void(uint64_t client_id)> replica_left)
    : env_(engine),
      replica_left_(std::move(replica_left)),
      connections_{engine.times(), FlightBudget(engine.store().settings())},
      turn_limit_(engine.loop(), engine.store().log()),
      turn_input_(engine.store()),
      pause_(engine, engine.scripts(), engine.functions(), engine.sharded<&pause_of>(),
             [this] { for_each_blocking_pop(&BlockingPop::end_pause); }),
      gate_(engine, engine.key_mover(), engine.spanning_writes(), connections_),
      parking_(std::make_unique<PopParking>(engine, pause_)),
      direct_requests_(std::make_unique<DirectRequests>(engine)),
      forwarder_(std::make_unique<Forwarder>(engine, engine.sharded<&forwarder_of>(), turn_limit_)),
      peer_requests_(std::make_unique<PeerRequests>(engine)),
      services_{connections_,
                turn_input_,
                {engine.access(),
                 engine.key_mover(),
                 engine.spanning_writes(),
                 definitions_,
                 pause_,
                 turn_limit_,
                 gate_,
                 engine.sharded<&parking_of>(),
                 {pause_, completed_scripts_, *direct_requests_, *forwarder_}},
                [this](uint64_t client_id) { remove(client_id); }} {}

// The connections are unlinked here, because a task of another thread may hold the last reference
// to one, and destroy it after the table.
SessionTable::~SessionTable() { connections_.open.clear(); }

template <class Predicate>
std::vector<std::shared_ptr<Session>> SessionTable::sessions_where(Predicate matches) const {
  std::vector<std::shared_ptr<Session>> found;
  for (const auto& [id, session] : sessions_) {
    if (matches(*session)) found.push_back(session);
  }
  return found;
}

void SessionTable::open(std::unique_ptr<runtime::Stream> stream, uint64_t client_id,
                        InternalClient internal_client) {
  auto session =
      std::make_shared<Session>(env_, services_, std::move(stream), client_id, internal_client);
  sessions_.emplace(client_id, session);
  session->start();
}

void SessionTable::open_internal(std::unique_ptr<runtime::Stream> stream) {
  // These ids begin at 2^61, between those of ordinary clients (from 1) and those of the link to a
  // Redis master (from 2^62).
  uint64_t client_id = uint64_t{1} << 61;
  while (contains(client_id)) ++client_id;
  open(std::move(stream), client_id, InternalClient::yes);
}

void SessionTable::remove(uint64_t client_id) {
  const auto at = sessions_.find(client_id);
  const bool counted = !at->second->client().is_internal;
  if (at->second->client().replicates) replica_left_(client_id);
  sessions_.erase(at);
  if (counted) env_.control().connection_closed();
  check_drained();
}

std::shared_ptr<Session> SessionTable::find(uint64_t client_id) const {
  const auto at = sessions_.find(client_id);
  return at == sessions_.end() ? nullptr : at->second;
}

const ClientState* SessionTable::state_of(uint64_t id) const {
  const auto at = sessions_.find(id);
  return at == sessions_.end() ? nullptr : &at->second->client();
}

std::vector<uint64_t> SessionTable::ids() const {
  return sessions_ | std::views::keys | std::ranges::to<std::vector>();
}

std::string SessionTable::describe(uint64_t id) const {
  const auto session = find(id);
  if (session == nullptr) return {};
  std::string line = client_line(env_, *session, session->client().last_command_ms);
  line.pop_back();
  return line;
}

void SessionTable::push(uint64_t id, std::string_view message) { sessions_.at(id)->push(message); }

bool SessionTable::pin(uint64_t id) {
  const auto session = find(id);
  if (session != nullptr) session->pin();
  return session != nullptr;
}

// ---- shutdown

size_t SessionTable::send_clients_away(uint64_t seconds) {
  size_t notified = 0;
  for (const auto& [id, session] : sessions_) {
    if (!session->client().follows) continue;
    const std::string target =
        moving_target(env_.cluster().view(), session->client(), env_.settings().endpoint_type);
    if (target.empty()) continue;
    session->push(moving_message(seconds, target));
    ++notified;
  }
  return notified;
}

void SessionTable::drain(runtime::Task done) {
  drained_ = std::move(done);
  drain_deadline_ = env_.loop().start_timer(kDrainTimeoutUs, 0, [this] {
    close_all();
    if (drained_) std::exchange(drained_, nullptr)();
  });
  if (env_.shard_cluster() != nullptr) env_.participant().close();
  parking_->close();
  for (const auto& session : sessions_where(any_session)) session->drain();
  check_drained();
}

void SessionTable::check_drained() {
  const auto stays = [](const auto& entry) { return entry.second->client().shuts_down; };
  if (!drained_ || !std::ranges::all_of(sessions_, stays)) return;
  if (env_.shard_cluster() == nullptr || env_.participant().size() == 0) {
    env_.loop().post(std::exchange(drained_, nullptr));
  }
}

void SessionTable::close_all() {
  const auto closes = [](const Session& session) { return !session.client().shuts_down; };
  for (const auto& session : sessions_where(closes)) session->close();
}

// ---- turns and changes

void SessionTable::serve_peers(cluster::PeerCalls& calls) {
  peer_requests_->serve(calls);
  calls.before_flush([this] {
    forwarder_->flush();
    peer_requests_->flush();
  });
  parking_->serve(calls);
}

void SessionTable::run_parsed_requests() { turn_input_.run(); }

void SessionTable::run_turn() {
  if (env_.clustered()) definitions_.check();
  turn_input_.run();
  direct_requests_->end_turn();
  peer_requests_->start_runs();
  forwarder_->flush();  // A node that has become a lone one no longer flushes its links.
}

void SessionTable::flush() {
  turn_limit_.end_turn();
  if (connections_.to_flush.empty()) return;
  std::swap(connections_.to_flush, flushing_);
  for (const auto& connection : flushing_) connection->end_turn();
  flushing_.clear();
}

void SessionTable::check_timeouts() {
  parking_->tick();
  const uint64_t now = env_.loop().clock().wall_ms();
  const uint64_t timeout_s = env_.settings().idle_timeout_s;
  std::vector<std::shared_ptr<Session>> idle;
  for (const auto& [id, session] : sessions_) {
    session->enforce_output_limit();
    const ClientState& client = session->client();
    const uint64_t last = std::max(client.last_command_ms, client.last_active_ms);
    if (now > last + kIdleBufferMs) session->replies().ready().release_idle();
    // A client that waits for a reply, for messages or for a disk is not idle.
    if (client.is_internal || session->is_blocked() || client.topics != nullptr ||
        client.replicates) {
      continue;
    }
    if (timeout_s != 0 && now > last + timeout_s * 1000) idle.push_back(session);
  }
  for (const auto& session : idle) session->close();
}

void SessionTable::refresh_users(bool reauthenticate) {
  for (const auto& session : sessions_where(any_session)) session->refresh_user(reauthenticate);
}

void SessionTable::fail_blocking_pops() {
  for (const auto& session : sessions_where(has_blocking_pop)) session->unblock_client(true);
}

void SessionTable::for_each_blocking_pop(void (BlockingPop::*tell)()) {
  for (const auto& session : sessions_where(has_blocking_pop)) {
    if (BlockingPop* const pop = session->blocking_pop()) (pop->*tell)();
  }
}

void SessionTable::reroute_blocking_pops() {
  parking_->follow_view();
  for_each_blocking_pop(&BlockingPop::reroute);
}

void SessionTable::follow_rules(const cluster::Colocation& state, bool has_served) {
  if (state == env_.placement().state()) return;
  run_parsed_requests();  // Their slots were computed with the old rules.
  gate_.follow(state, has_served);
}

}  // namespace quorate::redis
