#include "quorate/session/connection/definition_refresh.h"

#include <utility>

#include "quorate/dispatch/routing/shared_definitions.h"
#include "quorate/engine/shard_env.h"
#include "quorate/runtime/mutants.h"
#include "quorate/session/connection/connection.h"

namespace quorate::redis {
namespace {

// Clients wait at most this long for the definitions to be fetched. A node that gets no responses
// by then is cut off, or its disk hangs.
constexpr uint64_t kDefinitionWaitUs = 1'000'000;
constexpr uint64_t kDefinitionRetryUs = 20'000;

}  // namespace

// If a refresh has failed, this begins another one when the cluster view next changes.
void DefinitionRefresh::check() {
  coordinator::ShardCluster& cluster = *env_.shard_cluster();
  const cluster::ClusterView& view = *cluster.view();
  cluster.admission().check_for_pause();
  const uint64_t absences = cluster.admission().pauses() + view.notes().refutations;
  if (absences == absences_ && view.version() == view_version_) [[likely]]
    return;
  if (env_.availability().recovering() || view.yet_to_join()) return;
  view_version_ = view.version();
  const bool has_quorum = has_definition_quorum(view);
  if (std::exchange(absences_, absences) != absences || !has_quorum) is_due_ = true;
  if (!is_due_ || !has_quorum || !view.may_discard_writes()) return;
  if (runtime::mutant(runtime::Mutant::old_definitions_used)) return;
  is_due_ = false;
  timeout_ = env_.loop().start_timer(kDefinitionWaitUs, 0, [this] { release_connections(); });
  refresh_ = refresh();
  refresh_.start();
}

// Retries until the fetch succeeds or the wait times out. The first calls after a stall of the
// process often fail, because the other nodes have closed their links.
runtime::Async<void> DefinitionRefresh::refresh() {
  bool has_fetched = false;
  while (is_running() && has_definition_quorum(*env_.shard_cluster()->view())) {
    has_fetched = co_await fetch_definitions(env_);
    if (has_fetched) break;
    co_await runtime::delay(env_.loop(), kDefinitionRetryUs);
  }
  if (!has_fetched) is_due_ = true;
  release_connections();
}

void DefinitionRefresh::hold(Connection& connection) {
  QUORATE_ASSERT(is_running());
  connection.block();
  waiting_.push_back(connection.shared_from_this());
}

void DefinitionRefresh::release_connections() {
  const auto timeout = std::move(timeout_);
  for (const auto& connection : std::exchange(waiting_, {})) connection->unblock();
}

}  // namespace quorate::redis
