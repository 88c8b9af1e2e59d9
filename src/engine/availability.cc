#include "quorate/engine/availability.h"

#include "quorate/engine/shard_env.h"

namespace quorate::redis {

void Availability::update_refusals() {
  refuses_some_ = loading() || !killer_.empty() || env_.role().refuses_some() ||
                  is_obsolete_region_ || !env_.settings().region.owners.empty() ||
                  unsyncable_shards_ != 0;
}

void Availability::count_unsyncable_shard(int change) {
  unsyncable_shards_ += change;
  update_refusals();
}

bool Availability::hides_unsynced_data() const {
  return unsyncable_shards_ != 0 && !env_.clustered();
}

void Availability::read_view() {
  const cluster::ClusterView& view = env_.cluster().view();
  yet_to_join_ = view.yet_to_join();
  fenced_ = view.load().has_value();
}

void Availability::set_loader(uint64_t client_id) {
  loader_ = client_id;
  update();
}

void Availability::set_awaits_copy(bool awaits) {
  awaits_copy_ = awaits;
  update_refusals();
}

void Availability::set_obsolete_region(bool is_obsolete) {
  is_obsolete_region_ = is_obsolete;
  update_refusals();
}

void Availability::begin_recovery() {
  recovering_ = true;
  set_loader(UINT64_MAX);  // no client has this id
}

void Availability::set_busy(std::string_view killer) {
  killer_ = killer;
  update_refusals();
}

// A replica neither expires nor evicts keys, because its master decides that. Nor does a load.
void Availability::update() {
  update_refusals();
  const bool replica = env_.role().is_replica();
  env_.store().removals().suspend(replica || (loader_ != 0 && !recovering_));
  env_.store().removals().hide_expired(replica);
  env_.store().settings().replicates_master = replica;
}

}  // namespace quorate::redis
