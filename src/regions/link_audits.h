// LinkAudits is the sending side of anti-entropy between regions. An *audit* sends slot clocks to
// the other region, which pulls what it lacks (region_catch_up.h).
//
// A slot that is behind resumes sending changes when its clock is recorded, so it is in sync once
// the other region covers that clock. Only a window of slots is audited at a time. The others stay
// paused, so that few changes overtake the catch-up.
//
// Slots that are in sync are audited too, every ten seconds if they have changed. That passes on
// the changes of a third region whose own link is down. Thread: the shard's.
#pragma once

#include <vector>

#include "regions/link_outbox.h"

namespace quorate::redis {

// Divides slot clocks into requests, of which each has one endpoint and ascending slots.
struct ClocksForEndpoint {
  LinkEndpoint endpoint;
  std::vector<repair::SlotClock> slots = {};
};
std::vector<ClocksForEndpoint> divide_by_endpoint(std::vector<repair::SlotClock> slots,
                                                  const RegionRoutes& routes);

class LinkAudits {
 public:
  // REQUIRES: the references outlive this object.
  LinkAudits(RegionContext& context, LinkSlots& slots, LinkOutbox& outbox, LinkCall call)
      : context_(context), slots_(slots), outbox_(outbox), call_(std::move(call)) {}

  // Audits are useless while the other region cannot pull from this one.
  void set_enabled(bool enabled) { enabled_ = enabled; }
  // Starts the audits that are due. Call it several times a second.
  void tick();

 private:
  // What is known about the last audits of a slot.
  struct Audited {
    uint64_t number = 0;        // identifies the last audit that began while the slot was behind
    uint64_t covered_dots = 0;  // the size of the last clock that was covered
  };

  bool may_send() const;
  uint16_t next_slot(unsigned& cursor) const;
  Audited& audited(uint16_t slot) { return audited_[slot / context_.store().shape().shards]; }
  void audit_behind();
  void audit_in_sync();
  // `number` is 0 for slots that are in sync.
  void send(ClocksForEndpoint audit, uint64_t number);
  void responded(ClocksForEndpoint audit, uint64_t number, const LinkResponse& response);

  RegionContext& context_;
  LinkSlots& slots_;
  LinkOutbox& outbox_;
  const LinkCall call_;
  bool enabled_ = false;
  std::vector<Audited> audited_ = std::vector<Audited>(context_.store().shape().slots());
  uint64_t last_number_ = 0;
  size_t slots_in_flight_ = 0;
  unsigned behind_cursor_ = 0, in_sync_cursor_ = 0;
  uint64_t retry_us_ = 0, next_regular_us_ = 0;
  std::vector<repair::SlotClock> recorded_;  // for the next audit of slots that are in sync
};

}  // namespace quorate::redis
