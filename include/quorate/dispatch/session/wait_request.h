// WaitRequest runs one WAIT command (blockForReplication() in Redis).
//
// It sends a request to every shard of every node that coordinated some of the connection's writes.
// Each responds with the number of other replicas that have all of its changes in those slots, and
// the minimum is the reply. A shard that reports too few gets another request, to which it responds
// when the number has grown (long polling). Only a node that does not respond is retried at
// intervals. A closed connection is noticed when a request ends. The numbers only grow, because a
// replica keeps what it has.
//
// Thread: the connection's shard.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "quorate/dispatch/engine/client_state.h"
#include "quorate/dispatch/engine/written_slots.h"
#include "quorate/object/slot_set.h"
#include "quorate/runtime/async.h"

namespace quorate::redis {

class ShardEngine;

class WaitRequest {
 public:
  // Returns the reply for a connection that has written nothing: the number of healthy replicas.
  static unsigned healthy_replicas(ShardEngine& engine);

  // `copies` has no value if CLIENT UNBLOCK has ended the wait with an error.
  using Ended = std::move_only_function<void(std::optional<unsigned> copies)>;
  // `client` is used only during this call, and later found by its id. A `timeout_ms` of 0 means no
  // timeout.
  static void start(ShardEngine& engine, ClientState& client, int64_t wanted, uint64_t timeout_ms,
                    Ended ended);

  WaitRequest(ShardEngine& engine, ClientState& client, int64_t wanted, uint64_t timeout_ms,
              Ended ended);
  runtime::Async<bool> run();

 private:
  struct Part {
    std::optional<object::NodeId> node;  // none: this node
    unsigned shard = 0;
    object::SlotSet slots;
    unsigned copies = 0;
    bool responded = false;
  };

  enum class Ending : uint8_t { with_count, with_error };
  using Counts = runtime::Channel<std::optional<unsigned>>;

  void collect(const WrittenSlots& written);
  runtime::Async<bool> count_copies(Part& part);
  void send_request(const Part& part, Counts::Sender respond);
  runtime::Async<bool> poll_healthy_replicas();
  runtime::Async<bool> serve_client_unblock();
  void end(Ending ending);
  bool is_connected() const;
  bool all_responded() const { return std::ranges::all_of(parts_, &Part::responded); }
  unsigned copies() const;
  bool are_enough(unsigned copies) const { return static_cast<int64_t>(copies) >= wanted_; }

  ShardEngine& engine_;
  const uint64_t client_id_;
  const int64_t wanted_;
  Ended ended_;
  std::vector<Part> parts_;
  uint64_t deadline_us_ = UINT64_MAX;
  runtime::Future<Ending> ending_;
  runtime::Channel<bool> unblocks_;  // whether CLIENT UNBLOCK has the option ERROR
  bool is_unblocked_ = false;        // It ends as soon as all parts have responded once.
};

}  // namespace quorate::redis
