#include "session/routing/request_order.h"

#include <algorithm>
#include <iterator>
#include <ranges>

#include "session/routing/destinations.h"

namespace quorate::redis {
namespace {

// Whether the quorums allow stale reads (R = 1, or R + W <= N), so that keys need no common order.
bool reads_may_be_stale(ShardEnv& env, const Request& request) {
  const cluster::Quorum quorum = request.quorums.in(env.shard_cluster()->view()->quorum());
  return quorum.read == 1 || quorum.read + quorum.write <= quorum.replicas;
}

}  // namespace

// ---- whether a request may start

bool RequestOrder::may_read_here(const Request& read) const {
  if (follows_direct_requests(read)) return false;
  if (!has_batches()) return true;
  const Destination at = client_.reads_replicas ? Destination() : leader_of(env_, read);
  return !follows_other_batch(read, at, nullptr);
}

bool RequestOrder::may_run_directly(const Request& request) const {
  if (has_batches()) {
    const Destination to = leader_of(env_, request);
    if (std::ranges::contains(batches_, to, &RoutedBatch::destination)) return false;
    if (follows_other_batch(request, to, &to)) return false;
  }
  return !has_direct_requests() || !follows_direct_requests_of_other_groups(request) ||
         direct_.only_group == env_.shard_cluster()->view()->group_of(request.keys[0].slot);
}

bool RequestOrder::follows_direct_requests(const Request& request) const {
  return has_direct_requests() && (request.keys.size() > 1 || is_led_here(env_, request.keys[0]) ||
                                   follows_direct_requests_of_other_groups(request));
}

bool RequestOrder::follows_other_batch(const Request& request, const Destination& leader,
                                       const Destination* to) const {
  if (batches_.empty()) return false;
  const RoutedBatch& first = batches_.front();
  if (to != nullptr && &first == &batches_.back() && first.destination() == *to) return false;
  const bool follows_all = follows_all_groups(request);
  const bool orders_only_keys = client_.reads_replicas || reads_may_be_stale(env_, request);
  return std::ranges::any_of(batches_, [&](const RoutedBatch& batch) {
    if (to != nullptr && batch.destination() == *to) return false;
    if (follows_all || batch.summary.must_precede(*request.spec)) return true;
    if (orders_only_keys) {
      return std::ranges::any_of(request.keys,
                                 [&](const auto& key) { return batch.may_name(key); });
    }
    const bool may_span_groups = to == nullptr && request.keys.size() > 1;
    return batch.destination() == leader || batch.has_replica_reads || may_span_groups;
  });
}

bool RequestOrder::follows_all_groups(const Request& request) const {
  return groups_.is_kept() || leaves_its_group(env_, request) ||
         request.spec->group.subject == Subject::transaction;
}

bool RequestOrder::must_wait_on_lone_node(const Request& request) const {
  if (batches_.empty()) return false;
  if (batches_.front().id().connection != 0 || batches_.front().destination().node) return true;
  return request.spec->has(command_flag::kHandsOnWork) &&
         std::ranges::any_of(batches_, [&](const RoutedBatch& batch) {
           return batch.summary.must_precede(*request.spec);
         });
}

// ---- the unanswered requests

void RequestOrder::add(RoutedBatch& batch, bool in_cluster) {
  if (empty()) view_version_ = in_cluster ? env_.shard_cluster()->view()->version() : 0;
  batches_.push_back(batch);
}

void RequestOrder::add_direct(const Request& request) {
  const cluster::ClusterView& view = *env_.shard_cluster()->view();
  const uint64_t group = view.group_of(request.keys[0].slot);
  if (empty()) view_version_ = view.version();
  if (!has_direct_requests()) direct_ = {0, group};
  if (direct_.only_group != group) direct_.only_group.reset();
  if (leaves_its_group(env_, request)) direct_.summary.add_script();
  if (request.spec->may_write()) direct_.summary.add_write(*request.spec);
  ++direct_.requests;
}

RoutedBatch* RequestOrder::last_batch_to(const Destination& to) {
  for (RoutedBatch& batch : std::views::reverse(batches_)) {
    if (batch.destination() == to) return &batch;
  }
  return nullptr;
}

RoutedBatch::ChangedKeys RequestOrder::keys_changed_behind(const RoutedBatch& batch) const {
  RoutedBatch::ChangedKeys keys;
  for (auto at = std::next(batches_.iterator_to(batch)); at != batches_.end(); ++at) {
    if (!at->is_sent() || at->destination() != batch.destination()) continue;
    at->collect_changed_keys(batch, keys);
    if (keys.any) break;
  }
  return keys;
}

// If this batch may have written, the earlier batches for the same node are marked as overtaken.
// Should their responses be lost, their reads must not be sent again, because they would see these
// later writes.
void RequestOrder::remove(RoutedBatch& batch) {
  if (batch.destination().node && batch.id().previous != 0 && batch.may_have_written()) {
    for (auto at = batches_.begin(); &*at != &batch; ++at) {
      if (at->destination() == batch.destination()) at->note_overtaken();
    }
  }
  batch.unlink();
}

}  // namespace quorate::redis
