// RegionWait runs one DYN.WAIT. For each other region, it sends a request to the leaders of the
// slots that the connection has written. Each responds when that region has committed all changes
// of these slots so far (LinkOutbox::wait). A request that fails or times out is repeated at the
// current leaders. Thread: the connection's shard.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "quorate/regions/shard_regions.h"

#include "regions/region_link.h"
#include "regions/region_router.h"

namespace quorate::redis {

class RegionWait : public std::enable_shared_from_this<RegionWait> {
 public:
  RegionWait(RegionContext& context, RegionRouter& router, int64_t wanted,
             ShardRegions::Waited done)
      : context_(context), router_(router), wanted_(wanted), done_(std::move(done)) {}

  // A `timeout_ms` of 0 means none. REQUIRES: a shared_ptr owns this object.
  void start(ClientState& client, uint64_t timeout_ms);
  // Serves LinkService::wait on a leader.
  static void serve(RegionContext& context, std::span<RegionLink* const> links,
                    std::string_view body, LinkDone done);

 private:
  void await_handoff(const object::SlotSet& slots);
  void send_all(const object::SlotSet& slots);
  void send(const std::string& region, const object::SlotSet& slots, uint64_t timeout_us);
  void retry(const std::string& region, const object::SlotSet& slots, uint64_t timeout_us);
  void watch_client();
  void check();
  void finish(bool as_error);

  RegionContext& context_;
  RegionRouter& router_;
  const int64_t wanted_;
  ShardRegions::Waited done_;  // null when the wait has ended
  uint64_t client_id_ = 0;
  std::map<std::string, size_t> missing_;  // the slots that each region has not confirmed
  unsigned confirmed_ = 0;                 // the regions that have confirmed all
  std::unique_ptr<runtime::Timer> deadline_;
};

}  // namespace quorate::redis
