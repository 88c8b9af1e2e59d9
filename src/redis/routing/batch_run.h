// BatchRun: requests, copied, that run on the shard of their keys, each as soon as its key can be
// had. In a cluster one over several keys may run, too, alone.
//
// Their collector calls add(); from start() on it belongs to the shard's thread until `ended`
// is called there, once, when all have run and what they changed may be answered for; then to
// the reader of the replies. Requests for one key run in the order in which they were added; in a
// cluster, where a key must be admitted first (coordinator::Admission), those that follow each
// other with the same quorums share that: they are a chain. A chain that was admitted without a
// read and then changed nothing runs again after one. A script is a chain of its own, because it
// may have to wait for keys of other nodes.
//
// Replies wait for W copies: the cluster's, which is one position of the journal for all of them
// (ShardCoordinator::answerable), and the request's own, which CopyWaits counts; for that alone if
// it is less. What another node asks while much is on its way there is refused before it runs, with
// all that follows it.
#pragma once

#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/coordinator/admission.h"
#include "quorate/coordinator/replication/copy_waits.h"
#include "quorate/redis/engine/command_context.h"
#include "quorate/redis/engine/request.h"
#include "quorate/redis/resp/output_buffer.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/executor.h"

#include "redis/resp/reply_budget.h"
#include "redis/routing/request_copies.h"

namespace quorate::redis {

class ShardEngine;

inline coordinator::Access access_of(const Request& request) {
  return request.spec->may_write() ? coordinator::Access::change : coordinator::Access::read;
}

class BatchRun : public std::enable_shared_from_this<BatchRun> {
 public:
  explicit BatchRun(ShardEngine& engine) : engine_(engine) {}
  ~BatchRun();
  BatchRun(const BatchRun&) = delete;
  BatchRun& operator=(const BatchRun&) = delete;

  ShardEngine& engine() { return engine_; }
  // REQUIRES: one key, or nothing else is added and the node is in a cluster.
  void add(const Request& request) { requests_.add(request); }
  // Adds a part of a larger request. The replies of such parts, and all replies of a held run, are
  // limited together by proto-max-bulk-len (reply_limit.h).
  void add_part(const Request& request) {
    add(request);
    parts_ = size();
  }
  // Counts the replies against a client's budget until `ended` is called. Null means no limit.
  void set_budget(std::shared_ptr<ReplyBudget> budget) { charge_.use(std::move(budget)); }
  // A question of another node (peer_requests.h), kept: what add_held() adds views it, keys apart.
  std::string_view hold(std::string_view question) { return requests_.hold(question); }
  void add_held(const Request& request) { requests_.add_held(request); }
  // Nothing may be added any more. start() does it, too.
  void seal() {
    if (!std::exchange(sealed_, true)) requests_.seal();
  }
  size_t size() const { return requests_.size(); }
  // What was added, as a question to another node.
  std::string_view question() const { return requests_.encoded(); }
  // REQUIRES: sealed.
  const Request& request(size_t i) const { return requests_.request(i); }
  // Another node has asked for all of it.
  void set_asker(const object::NodeId& asker);
  // `ended` must not own this, which lives until it was called. REQUIRES: something was added, and
  // all keys are of the engine's shard.
  void start(runtime::Executor& receiver, runtime::Task ended);
  // The same for a caller that holds the keys' slots (SlotHold), with the keys in memory: runs all
  // of them, in their order, before it returns. `ended` may own this.
  void start_held(runtime::Executor& receiver, runtime::Task ended);
  // The same; the caller sees to it that replies do not leave too early.
  void run_held();
  // Of requests that have run elsewhere: their replies, sized, or one error for all of them.
  void take_replies(object::ByteReader& in);
  void take_error(std::string_view text);
  std::string_view reply(size_t i) const;

 private:
  static constexpr uint32_t kNone = UINT32_MAX;
  using Need = coordinator::Admission::Need;
  struct Reply {
    size_t begin = 0, end = 0;  // in replies_
    bool of_change = false;     // of a chain that changes its key
    bool uncertain = false;     // its own W was not reached
    bool needs_less = false;    // its own W is less than the cluster's
    bool saw_open = false;      // only read, perhaps what has not its copies yet
  };

  runtime::Status load_here(const Request& request);
  void prefetch() const;
  void count_reply_bytes();
  bool is_too_much();
  template <class Write>
  void write_reply(size_t i, const Write& write);
  void run_one(size_t i);
  void run(size_t i, const runtime::Status& status);
  void start_in_cluster();
  bool in_chain(size_t i, size_t first) const;
  void start_chain(size_t first);
  void await_admission(size_t first, Need need);
  void run_chain(size_t first, const runtime::Status& status, Need admitted);
  void end_chain(size_t first);
  bool is_script(size_t i) const;
  Finish defer(size_t i);
  void run_with_own_quorum(size_t i);
  bool has_own_quorum(size_t i) const;
  void one_ended();
  void end_in_cluster(runtime::Task ended);
  void wait_for_own_quorums(runtime::Task ended);

  ShardEngine& engine_;
  RequestCopies requests_;
  bool sealed_ = false;
  OutputBuffer replies_;
  ReplyCharge charge_;
  size_t parts_ = 0;       // the first so many requests are parts of one
  size_t part_bytes_ = 0;  // of their replies
  std::vector<Reply> extents_;
  std::vector<uint32_t> next_of_key_;  // in a cluster
  size_t deferred_ = kNone;            // the request that has just begun to wait
  size_t missing_ = 0;
  uint64_t begin_ = 0, decided_ = 0;  // journal positions
  bool uncertain_ = false;
  bool seen_uncertain_ = false;          // of what was changed before it began
  coordinator::CopyWaits::Needs needs_;  // of changes with a W of their own …
  std::vector<uint32_t> changed_by_;     // … which these requests made
  uint64_t turn_ = 0;                    // of the last of them
  std::optional<object::NodeId> asker_;
  std::shared_ptr<size_t> peer_reply_bytes_;  // the engine's
  size_t counted_bytes_ = 0;                  // in it
  bool too_much_ = false;                     // was on its way to the asker
  runtime::Executor* receiver_ = nullptr;
  runtime::Task ended_;
};

}  // namespace quorate::redis
