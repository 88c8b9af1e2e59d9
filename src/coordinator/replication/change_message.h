// ChangeMessage is the request of PeerService::replicate: a header, followed by a batch of changes
// (object/change.h).
//
//   message   = 0, 0, flags, copy, stamp, unused, batch
//   copy      = fixed64, varint; present with a flag below 2^55: it may count in a write quorum
//   stamp     = term, sequence, committed, all varints; present with flag 2^55, for a lease holder
//   unused    = sized; always empty
//
// Thread: any.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "quorate/coordinator/replication/read_lease_observer.h"
#include "quorate/object/codec.h"

namespace quorate::coordinator {

struct ChangeMessage {
  bool is_copy = false;  // true if it may count towards a write quorum, false for a repair
  std::string_view batch;
  LeaseStamp stamp = {};
};

// Appends the header to `out`. The caller appends the batch.
void encode_head(const ChangeMessage& message, std::string& out);
// Returns nothing if the message is malformed. The batch points into `bytes`.
std::optional<ChangeMessage> decode_message(std::string_view bytes);

}  // namespace quorate::coordinator
