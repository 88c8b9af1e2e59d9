// DirectRequests runs a request where it arrives, if this shard coordinates its keys and admits it
// at once (docs/internals/cluster.md, "A request"). The request is not copied. Only its reply waits
// for the commit, together with the others of its turn and replica set.
//
// Thread: the shard's.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "quorate/engine/shard_engine.h"
#include "quorate/session/session.h"

namespace quorate::redis {

class DirectRequests {
 public:
  enum class Outcome : uint8_t {
    ran,        // RequestRouter::on_committed() gets its reply.
    deferred,   // It is a script that has become a distributed transaction.
    no_effect,  // It must be sent in a batch, which can wait and retry.
  };

  explicit DirectRequests(ShardEngine& engine) : engine_(engine) {}

  // REQUIRES: the keys are of this shard and of one group.
  bool admits(const Request& request);
  // Whether it is a read that may see a write which then misses its quorum. Only a batch can repeat
  // such a read.
  bool may_need_retry(const Request& request) const;
  // REQUIRES: admits() has just returned true, and end_turn() follows in this turn.
  Outcome run(Session& session, const Request& request, PendingReply& place,
              std::function<Finish()> defer);
  void end_turn();

 private:
  struct Reply {
    std::shared_ptr<Session> session;  // null if it is that of the previous reply
    PendingReply* place = nullptr;
    size_t end = 0;  // in Commit::bytes
    bool is_of_write = false, read_uncommitted = false, has_published = false, is_of_script = false;
  };
  // The replies that wait for the same commit.
  struct Commit {
    coordinator::ReplicaSets sets = 0;
    // Journal positions: up to where writes were resolved before the first request, where that
    // request began, and where the turn ended.
    uint64_t resolved = 0, begin = 0, end = 0;
    uint64_t effect_failures = 0;
    const Session* last_session = nullptr;
    std::vector<Reply> replies = {};
    OutputBuffer bytes = {};
  };

  bool is_leased(const Request& request) const;
  Commit& commit_for(uint16_t slot);
  void release(const Commit& commit);
  void release_after_messages(const Commit& commit, Session& session, PendingReply& place,
                              std::string_view reply);

  ShardEngine& engine_;
  std::vector<std::unique_ptr<Commit>> open_;
};

}  // namespace quorate::redis
