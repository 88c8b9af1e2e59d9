// BatchRun: requests, copied, that run on the shard of their keys, each as soon as its key can be
// had. In a cluster one over several keys may run, too, alone.
//
// A run has one group of requests, or one for each of several senders (TurnBatches). A group ends
// when all its requests have run and what they changed may be answered for; it never waits for a
// request of another group. The collector calls add(); from start() on the run belongs to the
// shard's thread, and after the end of a sole group to the receiver.
//
// A group's requests for one key run in the order in which they were added; in a cluster, where a
// key must be admitted first (coordinator::Admission), those that follow each other with the same
// quorums share that: they are a chain. A chain that was admitted without a read and then changed
// nothing runs again after one. A script is a chain of its own, because it may have to wait for
// keys of other nodes.
//
// Replies wait for W copies: the cluster's, which is one position of the journal for all of them
// (ShardCoordinator::answerable), and the request's own, which CopyWaits counts; for that alone if
// it is less. What another node asks while much is on its way there is refused before it runs, with
// all that follows it.
#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/coordinator/admission.h"
#include "quorate/coordinator/replication/copy_waits.h"
#include "quorate/dispatch/engine/command_context.h"
#include "quorate/dispatch/engine/request.h"
#include "quorate/dispatch/routing/request_copies.h"
#include "quorate/protocol/resp/output_buffer.h"
#include "quorate/protocol/resp/reply_budget.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/executor.h"

namespace quorate::redis {

class ShardEngine;

inline coordinator::Access access_of(const Request& request) {
  return request.spec->may_write() ? coordinator::Access::change : coordinator::Access::read;
}

class BatchRun : public std::enable_shared_from_this<BatchRun> {
 public:
  using Group = uint32_t;
  // The group of a run that is not shared.
  static constexpr Group kSoleGroup = 0;

  explicit BatchRun(ShardEngine& engine) : engine_(engine), groups_(1) {}
  ~BatchRun();
  BatchRun(const BatchRun&) = delete;
  BatchRun& operator=(const BatchRun&) = delete;

  ShardEngine& engine() { return engine_; }
  void reserve(size_t requests, size_t bytes);
  // REQUIRES: the run has no budget, no parts, and its own shard as the receiver.
  Group add_group();
  // REQUIRES: one key, or nothing else is added to the group and the node is in a cluster.
  void add(const Request& request, Group group = kSoleGroup) {
    requests_.add(request);
    states_.emplace_back().group = group;
  }
  // Adds a part of a larger request. The replies of such parts, and all replies of a held run, are
  // limited together by proto-max-bulk-len (reply_limit.h).
  void add_part(const Request& request) {
    add(request);
    parts_ = size();
  }
  // Counts the replies against a client's budget until the run ends. Null means no limit.
  void set_budget(std::shared_ptr<ReplyBudget> budget) { charge_.use(std::move(budget)); }
  // A question of another node (peer_requests.h), kept: what add_held() adds views it, keys apart.
  std::string_view hold(std::string_view question) { return requests_.hold(question); }
  // Adds to the last group.
  void add_held(const Request& request) {
    requests_.add_held(request);
    states_.emplace_back().group = static_cast<Group>(groups_.size() - 1);
  }
  // Takes back all but the first `size` requests. A group without requests never ends.
  void truncate(size_t size) {
    requests_.truncate(size);
    states_.resize(size);
  }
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
  const std::optional<object::NodeId>& asker() const { return asker_; }
  // Where groups end, if not on the run's own shard. REQUIRES: it outlives the run.
  void set_receiver(runtime::Executor& receiver) { receiver_ = &receiver; }
  // `ended` is called once, and reads the group's replies. It must not own the run, which lives
  // until it has returned.
  void on_ended(Group group, runtime::Task ended) { groups_[group].ended = std::move(ended); }
  // REQUIRES: all keys are of the engine's shard, and every group with requests has had on_ended().
  void start();
  // For a caller that holds the keys' slots (SlotLock), with the keys in memory: runs all requests,
  // in their order, before it returns. `ended` may own this.
  void start_locked(runtime::Executor& receiver, runtime::Task ended);
  // The same; the caller sees to it that replies do not leave too early.
  void run_locked();
  // Of requests that have run elsewhere: their replies, sized, or one error for all of them.
  void take_replies(object::ByteReader& in);
  void take_error(std::string_view text);
  std::string_view reply(size_t i) const;

 private:
  static constexpr uint32_t kNone = UINT32_MAX;
  using Need = coordinator::Admission::Need;
  struct RequestState {
    size_t begin = 0, end = 0;  // of its reply, in replies_
    Group group = kSoleGroup;
    uint32_t next_of_key = kNone;  // in its group, in a cluster
    bool follows = false;          // it is the next_of_key of another request
    bool of_change = false;        // of a chain that changes its key
    bool uncertain = false;        // its own W was not reached
    bool needs_less = false;       // its own W is less than the cluster's
    bool saw_open = false;         // only read, perhaps what has not its copies yet
  };
  // The changes of a group that have a W of their own.
  struct OwnQuorums {
    coordinator::CopyWaits::Needs needs;
    std::vector<uint32_t> changed_by;  // for each need, the request
    uint64_t turn = 0;                 // of the last change
  };
  struct GroupState {
    runtime::Task ended;
    std::unique_ptr<OwnQuorums> own;
    size_t missing = 0;           // requests that have not run
    size_t reply_bytes = 0;       // of those that have
    bool all_need_less = true;    // of those that have
    bool ran_at_once = false;     // in start(); all such groups wait for the commit together
    bool too_much = false;        // was on its way to the asker
    bool uncertain = false;       // of what was changed since the run began
    bool seen_uncertain = false;  // also of what had not committed then
  };

  runtime::Status load_here(const Request& request);
  void prefetch() const;
  void count_reply_bytes();
  bool is_too_much(GroupState& group);
  template <class Write>
  void write_reply(size_t i, const Write& write);
  void run_one(size_t i);
  void run(size_t i, const runtime::Status& status);
  void start_in_cluster();
  void link_requests_of_keys();
  size_t next_of_key(size_t i) const { return states_[i].next_of_key; }
  bool in_chain(size_t i, size_t first) const;
  void start_chain(size_t first);
  void await_admission(size_t first, Need need);
  void run_chain(size_t first, const runtime::Status& status, Need admitted);
  void end_chain(size_t first);
  bool is_script(size_t i) const;
  Finish defer(size_t i);
  void run_with_own_quorum(size_t i);
  bool has_own_quorum(size_t i) const;
  void one_ended(size_t i);
  // `group` is kNone for all groups that ran at once.
  void await_commit(Group group);
  void committed(Group group, uint64_t end);
  void await_own_quorums(Group group);
  void post_end(Group group);
  void end_group(Group group);

  ShardEngine& engine_;
  RequestCopies requests_;
  bool sealed_ = false;
  OutputBuffer replies_;
  ReplyCharge charge_;
  size_t parts_ = 0;       // the first so many requests are parts of one
  size_t part_bytes_ = 0;  // of their replies
  std::vector<RequestState> states_;
  boost::container::small_vector<GroupState, 1> groups_;
  bool in_cluster_ = false;           // as start() found it
  bool starting_ = false;             // start() has not returned
  size_t deferred_ = kNone;           // the request that has just begun to wait
  uint64_t begin_ = 0, decided_ = 0;  // journal positions
  std::optional<object::NodeId> asker_;
  std::shared_ptr<size_t> peer_reply_bytes_;  // the engine's
  size_t counted_bytes_ = 0;                  // in it
  size_t sent_bytes_ = 0;                     // of replies_, no longer in it
  runtime::Executor* receiver_ = nullptr;     // null: the engine's loop
};

}  // namespace quorate::redis
