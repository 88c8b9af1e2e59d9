// CommitOutcome decides whether a reply that has waited for its commit stands, or becomes
// -UNCERTAIN because the commit has timed out. Thread: the shard's.
#pragma once

#include <cstdint>
#include <string_view>

#include "quorate/coordinator/replication/write_quorum_tracker.h"

namespace quorate::redis {

class ShardEnv;

// The journal positions before the first of several requests that commit together.
struct CommitStart {
  uint64_t resolved = 0;  // Up to here, all writes had committed or timed out.
  uint64_t begin = 0;     // The journal ended here.

  // REQUIRES: the shard has a ShardCluster.
  static CommitStart now(ShardEnv& env);
};

// The facts about a request that decide whether a timed-out commit turns its reply into -UNCERTAIN.
struct ReplyBasis {
  bool is_of_write = false;
  bool read_uncommitted = false;  // The request may have seen a write that had not committed.
  bool is_of_script = false;      // If so, an error does not prove that it has had no effect.
};

struct CommitOutcome {
  bool are_writes_uncertain = false;  // A write since CommitStart::begin has timed out.
  bool are_reads_uncertain = false;   // A write since CommitStart::resolved has timed out.

  // Notes the writes that have timed out in these replica sets, up to the journal position `end`.
  void note_timeouts(ShardEnv& env, const CommitStart& start, uint64_t end,
                     coordinator::ReplicaSets sets);
  bool is_certain() const { return !are_writes_uncertain && !are_reads_uncertain; }
  // Returns `reply`, or -UNCERTAIN if it depends on a write whose commit has timed out.
  std::string_view final_reply(std::string_view reply, const ReplyBasis& basis) const;
};

inline constexpr std::string_view kUncertainWrite =
    "-UNCERTAIN the write did not reach its quorum and may take effect\r\n";

}  // namespace quorate::redis
