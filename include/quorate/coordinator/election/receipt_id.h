// ReceiptId names a forwarded batch, so that after a failover its sender can ask for the batch's
// *receipt*, the replies that the leader has recorded (docs/internals/elections.md, "Receipts").
// Thread: any; it is a plain value.
#pragma once

#include <cstddef>
#include <cstdint>

#include "quorate/object/codec.h"

namespace quorate::coordinator {

struct ReceiptId {
  static constexpr size_t kBytes = 40;

  uint64_t sender = 0;      // random for each start of the sending shard; 0 if there is no receipt
  uint64_t number = 0;      // ascending for each sender
  uint64_t first_open = 0;  // The sender needs no receipt with a lower number any more.
  uint64_t round = 0;       // The batch may run only in the term with this round.
  uint64_t group = 0;       // the ID of the group that has all keys of the batch

  void encode(auto& out) const {
    for (const uint64_t field : {sender, number, first_open, round, group}) out.fixed64(field);
  }
  static ReceiptId decode(object::ByteReader& in) {
    return {in.fixed64(), in.fixed64(), in.fixed64(), in.fixed64(), in.fixed64()};
  }
};

}  // namespace quorate::coordinator
