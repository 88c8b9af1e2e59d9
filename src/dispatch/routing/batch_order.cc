#include "quorate/dispatch/routing/batch_order.h"

#include "quorate/runtime/assert.h"

namespace quorate::redis {
namespace {

// A connection is remembered this long, so that a batch delayed in the network is seen as stale.
constexpr uint32_t kIdleSecondsMax = 30;

}  // namespace

BatchOrder::Verdict BatchOrder::Connection::begin(const BatchId& id) {
  running = true;
  return id.previous == 0 || id.previous == completed ? Verdict::run : Verdict::skip;
}

BatchOrder::Verdict BatchOrder::enter(const BatchId& id, uint64_t term) {
  Connection& connection = connections_[id.connection];
  if (id.sequence <= connection.arrived) return Verdict::stale;
  connection.arrived = id.sequence;
  connection.idle_s = 0;
  if (std::exchange(connection.term, term) != term) connection.completed = 0;
  if (connection.running || !connection.waiting.empty()) return Verdict::wait;
  return connection.begin(id);
}

void BatchOrder::wait(const BatchId& id, Resume resume) {
  connections_.at(id.connection).waiting.emplace_back(id, std::move(resume));
}

// Starts the waiting batches. If one of them ends at once, its own leave() returns to this loop
// instead of recursing, because thousands may be waiting.
void BatchOrder::leave(const BatchId& id, bool complete) {
  Connection* connection = &connections_.at(id.connection);
  QUORATE_ASSERT(connection->running);
  connection->running = false;
  connection->completed = complete ? id.sequence : 0;
  if (std::exchange(connection->resuming, true)) return;
  while (!connection->running && !connection->waiting.empty()) {
    auto [next, resume] = std::move(connection->waiting.front());
    connection->waiting.pop_front();
    resume(connection->begin(next));
    connection = &connections_.at(id.connection);  // The table may have grown.
  }
  connection->resuming = false;
}

void BatchOrder::forget_idle() {
  for (auto& [token, connection] : connections_) {
    connection.idle_s = connection.running ? 0 : connection.idle_s + 1;
  }
  boost::unordered::erase_if(connections_,
                             [](const auto& of) { return of.second.idle_s > kIdleSecondsMax; });
}

}  // namespace quorate::redis
