// RegionRegistrar advances a region's identity, and records the other regions
// (cluster/region_state.h). It acts only on the shard that leads slot 0.
//
//   none ──> complete              the store has been written: it founds a data set
//   none ──> empty ──> complete    all other regions are empty too, and its name is the lowest
//            empty ──> copying     another region is complete
//            copying ──> complete  every slot has passed an audit
//
// Thread: the shard's.
#pragma once

#include <memory>
#include <vector>

#include "regions/region_link.h"
#include "regions/region_router.h"

namespace quorate::redis {

class RegionRegistrar {
 public:
  using Links = std::vector<std::unique_ptr<RegionLink>>;

  // REQUIRES: the references outlive this object.
  RegionRegistrar(RegionContext& context, RegionRouter& router, const Links& links)
      : context_(context), router_(router), links_(links) {}

  // Takes the next step, if there is one. Call it several times a second.
  void tick();

 private:
  bool is_in_charge() const;
  void advance(const RegionStats& stats, bool complete);
  void found_data_set();
  void join_data_set(const RegionDescription& other);
  std::vector<cluster::Setting> new_records();
  void store(SettingsChange change);
  void store(const cluster::RegionIdentity& identity);

  RegionContext& context_;
  RegionRouter& router_;
  const Links& links_;
  bool is_busy_ = false;
  uint64_t next_round_us_ = 0;
};

}  // namespace quorate::redis
