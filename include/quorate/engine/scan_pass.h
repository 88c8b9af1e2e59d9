// ScanPass keeps the guarantee of SCAN while colocation rules move keys.
//
// A key may move to a slot that the scan has passed. But it has then arrived before the pass ends,
// and a change moves it only once, so a second pass finds it. The cursor carries the number of the
// last change that cannot hide a key from its pass. Thread: the shard's.
#pragma once

#include <cstdint>

#include "quorate/engine/key_placement.h"
#include "quorate/engine/key_walk.h"

namespace quorate::redis {

class ScanPass {
 public:
  // Leaves all cursors as they are.
  ScanPass() = default;
  // Call it before the scan reads a key. `cursor` is that of the request.
  ScanPass(const KeyPlacement& placement, const Request& request, uint64_t cursor)
      : placement_(request.db == 0 && request.spec->code != CommandCode::dyn_unmoved ? &placement
                                                                                     : nullptr),
        change_((cursor == 0 ? completed_changes(placement) : place_in(cursor)) & kMask) {}

  // Returns the cursor for the client. `next` is 0 if the pass has ended.
  uint64_t reply_cursor(uint64_t next) const {
    const uint64_t latest = placement_ == nullptr ? 0 : placement_->state().change;
    if (latest == 0) return next;
    if (next != 0) return with_change(next, change_);
    if (change_ == (latest & kMask)) return 0;
    const bool has_met_only_latest = change_ == ((latest - 1) & kMask);
    return with_change(kFirstPosition,
                       has_met_only_latest ? latest : completed_changes(*placement_));
  }

 private:
  static constexpr uint64_t kMask = (uint64_t{1} << kScanPassBits) - 1;
  static constexpr uint64_t kFirstPosition = 1;  // The cursor 0 would end the scan.

  static uint64_t completed_changes(const KeyPlacement& placement) {
    return placement.state().change - (placement.is_changing() ? 1 : 0);
  }
  static uint64_t with_change(uint64_t cursor, uint64_t change) {
    return (cursor & ~cursor_at_beginning(kMask)) | cursor_at_beginning(change & kMask);
  }

  const KeyPlacement* placement_ = nullptr;
  uint64_t change_ = 0;
};

}  // namespace quorate::redis
