// ChangeMessage is the request of PeerService::replicate: a header, followed by a batch of changes
// (object/change.h).
// Thread: any.
#pragma once

#include <cstdint>
#include <string_view>

#include "quorate/coordinator/replication/read_lease_observer.h"
#include "quorate/object/wire.h"

namespace quorate::coordinator {

struct ChangeMessage {
  bool is_copy = false;  // true if it may count towards a write quorum, false for a repair
  std::string_view batch;
  LeaseStamp stamp = {};  // It is set only if the receiver holds a read lease.

  void fields(this auto& self, auto& io) {
    constexpr uint64_t kHasStamp = uint64_t{1} << 55;
    uint64_t flags = (self.is_copy ? 1 : 0) | (self.stamp.term != 0 ? kHasStamp : 0);
    uint64_t zero = 0, one = 1;  // Release 0.14.0 expects these fields, and does not use them.
    std::string_view empty;
    io(zero, zero, flags);
    if constexpr (wire::Reads<decltype(io)>) self.is_copy = (flags & ~kHasStamp) != 0;
    if (self.is_copy) io(wire::fixed(one), zero);
    if ((flags & kHasStamp) != 0) io(self.stamp.term, self.stamp.sequence, self.stamp.committed);
    io(empty, wire::rest(self.batch));
  }
};

}  // namespace quorate::coordinator
