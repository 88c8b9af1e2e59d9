// GatheredRequest runs a command about all keys, such as DBSIZE or FLUSHALL, in a cluster by
// scatter-gather. Every node runs it for the slots that it leads (slot_requests.h), and their
// partial replies are merged (gathered_reply.h; docs/internals/cluster.md).
//
// Every slot is covered exactly once. If a node cannot be reached or has lost some of the slots,
// they are requested again from their current leader, until there has been no progress for
// timeout_us().
//
// A write is refused before it starts if some slot lacks W replicas. It is never sent again to a
// node that may have received it; the reply is then -UNCERTAIN. A write is not atomic: other
// clients may see it done for some slots and not yet for others.
//
// Thread: the connection's shard. The ShardEnv must outlive the object.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/peer_calls.h"
#include "quorate/dispatch/routing/gathered_reply.h"
#include "quorate/dispatch/routing/request_copies.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/object/slot_set.h"
#include "quorate/runtime/async.h"
#include "quorate/runtime/error.h"

namespace quorate::redis {

class GatheredRequest {
 public:
  // What happens if no node responds for some slots.
  enum class Missing : uint8_t { fail, leave_out };
  // An error in `status` is the text of the client's reply. `reply` is valid only during the call.
  using Done =
      std::move_only_function<void(const runtime::Status& status, const GatheredReply& reply)>;

  // Runs the request at the leaders of `slots`, and passes the merged reply to `done`. REQUIRES:
  // the node is in a cluster, and GatheredReply supports the command's CommandSpec::gather.
  static void start(DispatchEnv& env, const Request& request, Missing missing, Done done,
                    const object::SlotSet& slots = object::SlotSet::all());

  GatheredRequest(DispatchEnv& env, const Request& request, Missing missing, Done done,
                  const object::SlotSet& slots);
  runtime::Async<void> run();

 private:
  struct Part {
    std::optional<object::NodeId> node;  // none: this node
    object::SlotSet slots;
    size_t size = 0;
  };

  runtime::Async<runtime::Status> gather();
  runtime::Result<std::vector<Part>> assign_slots(bool is_retry);
  void on_response(const Part& part, cluster::PeerCalls::Response response);
  void part_done(std::string_view reply, const Part& part);
  void refused(const Part& part, const runtime::Error& why);
  bool writes() const { return request_.request(0).spec->has(command_flag::kWrite); }
  uint64_t part_timeout_us() const;
  // Returns how long the request goes on without progress. With Missing::fail that is twice the
  // timeout for one node, so that a second node can be tried.
  uint64_t timeout_us() const { return part_timeout_us() * (missing_ == Missing::fail ? 2 : 1); }
  uint64_t now_us() const { return env_.loop().clock().monotonic_us(); }

  DispatchEnv& env_;
  RequestCopies request_;
  const Missing missing_;
  Done done_;
  GatheredReply reply_;
  object::SlotSet remaining_;               // slots that have yet to be requested
  size_t slots_per_part_ = object::kSlots;  // per request to a peer; lowered after -SPLIT
  bool some_done_ = false;
  uint64_t deadline_us_ = 0;
  uint64_t unsettled_deadline_us_ = 0;     // Until then, a leader's catch-up extends the deadline.
  std::optional<runtime::Error> refusal_;  // why some slots must be requested again
  runtime::Status status_;
};

// Whether the command's reply is merged from all nodes. Gather::sums does not count, because it
// merges only some numbers of the reply, as for INFO.
inline bool is_gathered(const CommandSpec& spec) {
  return spec.gather != Gather::none && spec.gather != Gather::sums;
}
// Whether the request is a read that covers only the keys of this node. That is so with
// `cluster-enabled yes`, because a client of Redis Cluster sends such a command to every master. If
// one node leads all slots, the others appear as its replicas, and so report all keys.
inline bool is_about_own_keys(const ShardEnv& env, const Request& request) {
  return env.settings().redirects && !env.cluster().view().has_one_leader() && request.db == 0 &&
         !request.spec->may_write() && !request.by_internal_client &&
         request.spec->code != CommandCode::clusterscan;
}
// Makes members drop their search indexes, as a flush of database 0 requires.
enum class IndexDrop : uint8_t { all_members, members_without_slots };
runtime::Async<void> drop_search_indexes(DispatchEnv& env, IndexDrop where);
// Runs the request on all nodes and replies with the merged result. `client` is null in a
// script. REQUIRES: is_gathered().
void reply_from_cluster(DispatchEnv& env, const Request& request, const ClientState* client,
                        Finish finish);

}  // namespace quorate::redis
