#include "session/routing/pipeline_segment.h"

#include <algorithm>
#include <ranges>
#include <string>

#include "quorate/cluster/data_format.h"
#include "quorate/dispatch/transactions/pending_replies.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/session/routing/restore_requests.h"

#include "session/routing/destinations.h"

namespace quorate::redis {
namespace {

constexpr size_t kSegmentRequestsMax = 512, kSegmentBytesMax = size_t{256} << 10;
// A transaction costs about as much as this many batches of writes in sequence.
constexpr size_t kBatchesPerTransaction = 3;

std::span<const Request> leading_reads(std::span<const Request> requests) {
  return {requests.begin(), std::ranges::find_if_not(requests, may_join_read_prefix)};
}

}  // namespace

bool PipelineSegment::add(const Request& request) {
  const size_t bytes = request_bytes_max(request);
  const bool has_pieces = RestoreRequests::applies_to(env_, request);
  if (!may_join_prefix(request) || has_pieces || copies_.size() == kSegmentRequestsMax ||
      copies_.encoded().size() + bytes > kSegmentBytesMax) {
    return false;
  }
  copies_.add(request);
  places_.push_back(&connection_->reserve_in_flight(bytes));
  return true;
}

// Runs the requests in order, in several attempts. An attempt may complete only its first few
// requests, and wastes the work for the rest. So the next attempt takes twice as many requests as
// were completed, but at least half as many as the last attempt was allowed.
runtime::Async<bool> PipelineSegment::run() {
  copies_.seal();
  const std::vector<Request> requests(std::from_range, copies_.requests());
  const bool has_several_groups = same_destination(requests).size() < requests.size();
  size_t window = requests.size();
  for (size_t next = 0; next < requests.size();) {
    const Requests rest = Requests(requests).subspan(next);
    std::vector<std::string> replies =
        co_await run_prefix(rest.first(std::min(window, rest.size())));
    if (replies.empty()) replies = co_await send_batch(same_destination(rest), next);
    window = std::max(2 * replies.size(), window / 2);
    for (const std::string& reply : replies) connection_->complete(*places_[next++], reply);
  }
  co_return has_several_groups;
}

PipelineSegment::Requests PipelineSegment::same_destination(Requests requests) const {
  const Destination first = leader_of(env_, requests.front());
  const auto goes_there = [&](const Request& one) { return leader_of(env_, one) == first; };
  return {requests.begin(), std::ranges::find_if_not(requests, goes_there)};
}

// Counts how many batches the requests would need without a transaction, up to
// kBatchesPerTransaction. The reads between batches do not count, because read_prefix() runs them.
size_t PipelineSegment::writing_batches(Requests requests) const {
  for (size_t batches = 0;; ++batches) {
    requests = requests.subspan(leading_reads(requests).size());
    if (requests.empty() || batches == kBatchesPerTransaction) return batches;
    requests = requests.subspan(same_destination(requests).size());
  }
}

PrefixReplies PipelineSegment::run_prefix(Requests requests) {
  const cluster::ClusterView& view = *env_.shard_cluster()->view();
  const bool is_stable = view.may_discard_writes() && !env_.placement().is_changing();
  if (is_stable && writing_batches(requests) == kBatchesPerTransaction) {
    std::vector<std::string> replies =
        co_await commit_prefix(env_, requests, connection_->limits().reply_budget());
    for (const Request& request : requests.first(replies.size())) {
      if (request.spec->may_write())
        connection_->client().written.note(WrittenSlots::kLeader, request.keys[0].slot);
    }
    co_return replies;
  }
  const Requests reads = leading_reads(requests);
  if (!is_stable || reads.empty() || view.data_format() < cluster::kTransactionFormat) co_return {};
  co_return co_await read_prefix(env_, reads);
}

PrefixReplies PipelineSegment::send_batch(Requests requests, size_t first) {
  PendingReplies replies(requests.size());
  const auto pipeline = std::make_shared<Pipeline>(pipeline_, Pipeline::Receipts::wanted);
  const Destination to = leader_of(env_, requests.front());
  if (to.node) env_.statistics().forwarded_commands += requests.size();
  for (size_t i = 0; i < requests.size(); ++i) {
    pipeline->add(requests[i], to, {places_[first + i], replies.sink(i)});
  }
  pipeline->flush();
  co_await replies.receive();
  co_return std::move(replies.all());
}

}  // namespace quorate::redis
