// A message of changes between replicas: what stands before the batch (object/change.h).
//
//   message = promise varint, relied varint, slot varint …, flags, copy, stamp, answers, batch
//   copy    = fixed64, varint; present with a flag below 2^55: it may count in a write quorum
//   stamp   = term, sequence, committed, all varints; present with flag 2^55, for a lease holder
//   answers = sized
//
// Releases up to 0.1 number their messages in `flags`, and send answers to questions of the
// receiver along, which they give themselves if they are told `unanswered`. Thread: any.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/coordinator/replication/read_lease_observer.h"
#include "quorate/object/codec.h"

namespace quorate::coordinator {

struct ChangeMessage {
  uint64_t promise = 0;          // that the sender relies on; 0: none …
  std::vector<uint16_t> relied;  // … for these slots
  bool is_copy = false;          // of a change that the sender makes now; else it repairs
  bool has_answers = false;      // of an older release
  std::string_view batch;
  LeaseStamp stamp = {};
};

// All but the batch, which is to be appended.
void encode_head(const ChangeMessage& message, std::string& out);
// Nothing if it is malformed. Views `bytes`.
std::optional<ChangeMessage> decode_message(std::string_view bytes);

}  // namespace quorate::coordinator
