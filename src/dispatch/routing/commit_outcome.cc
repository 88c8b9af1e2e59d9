#include "quorate/dispatch/routing/commit_outcome.h"

#include <algorithm>

#include "quorate/dispatch/routing/peer_requests.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/engine/shard_env.h"
#include "quorate/protocol/resp/error_reply.h"

namespace quorate::redis {

CommitStart CommitStart::now(ShardEnv& env) {
  const auto& journal = env.store().journal();
  const uint64_t pending_from = env.shard_cluster()->replicator().pending_from();
  return {std::min(journal.written_position(), pending_from), journal.end_position()};
}

void CommitOutcome::note_timeouts(ShardEnv& env, const CommitStart& start, uint64_t end,
                                  coordinator::ReplicaSets sets) {
  const auto& write_quorum = env.shard_cluster()->replicator().write_quorum();
  if (write_quorum.timed_out(start.begin, end, sets)) are_writes_uncertain = true;
  if (write_quorum.timed_out(start.resolved, end, sets)) are_reads_uncertain = true;
}

std::string_view CommitOutcome::final_reply(std::string_view reply, const ReplyBasis& basis) const {
  constexpr std::string_view kUncertainRead =
      "-UNCERTAIN the read saw a write of the key that may not have committed\r\n";
  const bool is_uncertain = (are_writes_uncertain && basis.is_of_write) ||
                            (are_reads_uncertain && basis.read_uncommitted);
  if (!is_uncertain || (!basis.is_of_script && is_independent_of_data(reply))) return reply;
  return basis.is_of_write ? kUncertainWrite : kUncertainRead;
}

}  // namespace quorate::redis
