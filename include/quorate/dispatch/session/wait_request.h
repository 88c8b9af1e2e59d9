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
#include <memory>
#include <optional>
#include <vector>

#include "quorate/coordinator/replication/copy_waits.h"
#include "quorate/dispatch/engine/client_state.h"
#include "quorate/dispatch/engine/written_slots.h"
#include "quorate/object/slot_set.h"
#include "quorate/runtime/loop.h"

namespace quorate::redis {

class ShardEngine;

class WaitRequest : public std::enable_shared_from_this<WaitRequest> {
 public:
  // Returns the reply for a connection that has written nothing: the number of healthy replicas.
  static unsigned healthy_replicas(ShardEngine& engine);

  // `copies` has no value if CLIENT UNBLOCK has ended the wait with an error.
  using Ended = std::move_only_function<void(std::optional<unsigned> copies)>;
  // `client` is used only during this call, and later found by its id. A `timeout_ms` of 0 means no
  // timeout.
  static void start(ShardEngine& engine, ClientState& client, int64_t wanted, uint64_t timeout_ms,
                    Ended ended);

  WaitRequest(ShardEngine& engine, uint64_t client_id, int64_t wanted, Ended ended)
      : engine_(engine), client_id_(client_id), wanted_(wanted), ended_(std::move(ended)) {}

 private:
  struct Part {
    std::optional<object::NodeId> node;  // none: this node
    unsigned shard = 0;
    object::SlotSet slots;
    unsigned copies = 0;
    bool responded = false;
  };

  void collect(const WrittenSlots& written);
  void begin(uint64_t timeout_ms);
  void send_request(size_t i);
  void on_response(size_t i, std::optional<unsigned> copies);
  void poll_healthy_replicas();
  bool has_ended();
  void unblock(bool as_error);
  bool all_responded() const { return std::ranges::all_of(parts_, &Part::responded); }
  void finish() { finish(copies()); }
  void finish(std::optional<unsigned> result);
  unsigned copies() const;
  uint64_t request_timeout_us() const;

  ShardEngine& engine_;
  const uint64_t client_id_;
  const int64_t wanted_;
  Ended ended_;  // null when it has ended
  std::vector<Part> parts_;
  bool timed_out_ = false;  // It ends as soon as all parts have responded once.
  uint64_t deadline_us_ = UINT64_MAX;
  std::unique_ptr<runtime::Timer> deadline_;
};

}  // namespace quorate::redis
