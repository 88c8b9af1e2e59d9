// DecisionEffects are what a distributed transaction commits besides its changes: its Pub/Sub
// messages, and its *receipt*, the recorded reply by which a retry is deduplicated. They replicate
// in the same turn (Raft's log entry) as the commit decision, so an election keeps or discards all
// together.
//
//   effects = messages sized, and for a receipt its ID, its index and the reply
//
// Thread: any; it is a plain value.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/coordinator/election/receipt_id.h"

namespace quorate::redis {

class ShardEnv;
class TurnEffects;

// Identifies the receipt (the recorded reply) of one request of a forwarded batch.
struct RequestReceipt {
  coordinator::ReceiptId batch;
  uint64_t index = 0;

  // Whether the request is still allowed to run on this shard (coordinator::Receipts::may_run()).
  bool may_run(ShardEnv& env) const;
};

struct DecisionEffects {
  std::string messages = {};  // as TurnEffects has captured them
  std::optional<RequestReceipt> receipt = {};
  std::string reply = {};  // It is empty if the request goes on after this commit.

  // Serializes the fields. Returns an empty string if there are neither messages nor a receipt.
  std::string encode() const;
  // Makes the encoded messages and reply replicate with the slot's current changes. Returns false,
  // and adds nothing, if the transaction must abort. REQUIRES: this node leads the slot.
  static bool attach(ShardEnv& env, TurnEffects& effects, uint16_t slot, std::string_view encoded);
};

}  // namespace quorate::redis
