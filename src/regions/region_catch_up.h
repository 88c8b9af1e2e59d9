// RegionCatchUp is the receiving side of anti-entropy between regions. When an audit
// (link_audits.h) shows that a slot lacks changes, it pulls the slot from the auditing shard, with
// the same protocol by which a replica catches up (repair/slot_puller.h).
//
// The pulled keys reach the other replicas like any change, but the adopted slot clock does not.
// Only a replica's own catch-up can tell that adopting it is safe, so each is told to pull the slot
// from this node. Thread: the shard's.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "regions/region_inbox.h"
#include "regions/region_link.h"
#include "regions/region_router.h"

namespace quorate::redis {

class RegionCatchUp final : private cluster::PeerCaller {
 public:
  // REQUIRES: the references outlive this object.
  RegionCatchUp(RegionContext& context, RegionInbox& inbox, RegionRouter& router);

  // Serves LinkService::audit. It responds when its pulls have ended, or after a second.
  void serve_audit(RegionLink& link, const LinkRequest& request, LinkDone done);
  // Serves LinkService::pages, ranges and coverage with the services that replicas use.
  void serve_source(const LinkRequest& request, LinkDone done);
  // Serves LinkService::pull.
  void serve_pull(const LinkRequest& request, LinkDone done);

  // Call it several times a second.
  void tick();
  void end_turn() { puller_.end_turn(); }
  // The slots that have passed an audit since the process started.
  const object::SlotSet& copied() const { return copied_; }

 private:
  struct Audit {
    repair::CompareRequest clocks;
    LinkDone done;  // null once it has responded
    size_t open_pulls = 0;
    uint64_t deadline_us = 0;
  };

  // cluster::PeerCaller
  void call(const object::NodeId& to, cluster::PeerService service, std::string_view body,
            cluster::CallTimeout timeout, Done done) override;

  void begin(const std::shared_ptr<Audit>& audit, const object::NodeId& source);
  void pulled(uint16_t slot, const runtime::Status& status);
  void respond(Audit& audit);
  // Returns the same shard of the other nodes in the source's region.
  std::vector<object::NodeId> other_members(const object::NodeId& source);
  void update_replicas();

  RegionContext& context_;
  RegionInbox& inbox_;
  RegionRouter& router_;
  const repair::RepairParts parts_;
  repair::RangePuller ranges_;
  repair::SlotPuller puller_;
  // The pullers know each shard of another region by a node id of its own.
  std::map<object::NodeId, std::pair<RegionLink*, LinkEndpoint>> sources_;
  std::deque<std::shared_ptr<Audit>> audits_;  // by deadline
  // The audits that wait for the pull of each slot.
  std::map<uint16_t, std::vector<std::weak_ptr<Audit>>> pulling_;
  object::SlotSet pulled_;  // since the last tick
  object::SlotSet copied_;
  uint64_t next_warning_us_ = 0;
};

}  // namespace quorate::redis
