// DirectRequests runs a request on the client's own shard, if that shard leads its keys and the
// request need not wait (docs/internals/cluster.md, "A request"). The request is not copied. Only
// its reply waits for the commit. Replies wait together if they are from the same turn (pass of the
// event loop) and their keys have the same replicas.
//
// Thread: the shard's.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "quorate/dispatch/routing/commit_outcome.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/session/connection/connection.h"

namespace quorate::redis {

class DirectRequests {
 public:
  enum class Outcome : uint8_t {
    ran,        // Its reply follows the commit.
    deferred,   // It is a script that has become a distributed transaction.
    no_effect,  // It must be sent in a batch, which can wait and retry.
  };

  explicit DirectRequests(DispatchEnv& env) : env_(env) {}

  // Whether the request may run at once. REQUIRES: the keys are of this shard and of one group.
  bool admits(const Request& request);
  // Whether the request is a read that may see an uncommitted write. If that write misses its
  // quorum, the read must be repeated, which is only possible in a RoutedBatch.
  bool may_need_retry(const Request& request) const;
  // Runs the request now. If the outcome is `ran`, the reply goes to `place` after the commit, and
  // the connection's counter `unanswered` is then decremented. REQUIRES: admits() has just returned
  // true, and end_turn() follows in this pass of the event loop.
  Outcome run(Connection& connection, const Request& request, PendingReply& place,
              size_t& unanswered, std::function<Finish()> defer);
  void end_turn();

 private:
  struct Client {
    std::shared_ptr<Connection> connection;
    size_t* unanswered = nullptr;

    void deliver(PendingReply& place, std::string_view reply) const {
      --*unanswered;
      connection->complete(place, reply);
    }
  };
  struct Reply {
    Client client;  // It is empty if it is that of the previous reply.
    PendingReply* place = nullptr;
    size_t end = 0;  // in Commit::bytes
    ReplyBasis basis;
    bool has_published = false;
  };
  // The replies that wait for the same commit.
  struct Commit {
    coordinator::ReplicaSets sets = 0;
    CommitStart start;
    uint64_t end = 0;  // the journal position at the end of the turn
    uint64_t effect_failures = 0;
    const Connection* last_connection = nullptr;
    std::vector<Reply> replies = {};
    OutputBuffer bytes = {};
  };

  bool is_leased(const Request& request) const;
  Commit& commit_for(uint16_t slot);
  void release(const Commit& commit);
  void release_after_messages(const Commit& commit, const Client& client, PendingReply& place,
                              std::string_view reply);

  DispatchEnv& env_;
  std::vector<std::unique_ptr<Commit>> open_;
};

}  // namespace quorate::redis
