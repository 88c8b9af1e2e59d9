// WaitRequest runs one WAIT command (blockForReplication() in Redis).
//
// It asks the present leaders of the slots that the connection has written. For a loose write,
// which is one that needs no majority, it asks the node that made the write. Each responds with the
// number of other replicas that have all changes of those slots, and the client gets the lowest of
// these numbers. A shard that reports too few gets another request, to which it responds when the
// number has grown (long polling). A request is retried at intervals only during a failover. A
// closed connection is noticed when a request ends.
//
// Thread: the connection's shard.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "quorate/engine/client_state.h"
#include "quorate/engine/written_slots.h"
#include "quorate/object/slot_set.h"
#include "quorate/runtime/async.h"

namespace quorate::redis {

class SessionTable;
class ShardEnv;

class WaitRequest {
 public:
  // Returns the reply for a connection that has written nothing: the number of healthy replicas.
  static unsigned healthy_replicas(ShardEnv& env);

  // `copies` has no value if CLIENT UNBLOCK has ended the wait with an error.
  using Ended = std::move_only_function<void(std::optional<unsigned> copies)>;
  // Starts a WAIT for `wanted` replicas. A `timeout_ms` of 0 means no timeout. No reference to
  // `client` is kept; it is later found by its id.
  static void start(ShardEnv& env, const SessionTable& sessions, ClientState& client,
                    int64_t wanted, uint64_t timeout_ms, Ended ended);

  WaitRequest(ShardEnv& env, const SessionTable& sessions, ClientState& client, int64_t wanted,
              uint64_t timeout_ms, Ended ended);
  runtime::Async<void> run();

 private:
  struct Part {
    std::optional<object::NodeId> node;  // none: this node
    unsigned shard = 0;
    object::SlotSet slots;
    bool in_term = false;  // as in CopyWaits::CountRequest
    unsigned copies = 0;
    bool responded = false;
  };

  enum class Ending : uint8_t { with_count, with_error };
  using Counts = runtime::Channel<std::optional<unsigned>>;

  void collect();
  void add_parts(const Part& whole);
  runtime::Async<void> count_all();
  runtime::Async<void> count_copies(Part& part, const runtime::Future<bool>& has_new_view);
  void send_request(const Part& part, Counts::Sender respond);
  runtime::Async<void> poll_healthy_replicas();
  runtime::Async<void> serve_client_unblock();
  void end(Ending ending);
  bool is_connected() const;
  bool all_responded() const { return std::ranges::all_of(parts_, &Part::responded); }
  unsigned copies() const;
  bool are_enough(unsigned copies) const { return static_cast<int64_t>(copies) >= wanted_; }

  ShardEnv& env_;
  const SessionTable& sessions_;
  const uint64_t client_id_;
  const int64_t wanted_;
  Ended ended_;
  WrittenSlots written_;
  std::vector<Part> parts_;
  uint64_t deadline_us_ = UINT64_MAX;
  runtime::Future<Ending> ending_;
  runtime::Channel<bool> unblocks_;  // whether CLIENT UNBLOCK has the option ERROR
  bool is_unblocked_ = false;        // It ends as soon as all parts have responded once.
};

}  // namespace quorate::redis
