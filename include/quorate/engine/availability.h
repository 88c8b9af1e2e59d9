// Availability has the states in which a shard refuses commands with -LOADING or -BUSY: recovery,
// the load of a dump, a node that has yet to join its cluster, a region without its first copy, and
// a script that runs for long.
//
// check_request() produces the errors. Thread: the shard's.
#pragma once

#include <cstdint>
#include <string_view>

#include "quorate/protocol/table/command.h"

namespace quorate::redis {

class ShardEnv;

class Availability {
 public:
  explicit Availability(ShardEnv& env) : env_(env) {}

  // Whether any command may be refused as loading, busy, read-only or another region's. While this
  // is false, a request needs none of those checks.
  bool refuses_some() const { return refuses_some_; }
  // Recomputes refuses_some() after a change of the settings.
  void update_refusals();
  // Reads the shard's view. update() must follow when the ReplicationRole has read it too.
  void read_view();
  // Refuses data until the next view, as if the node had not joined yet.
  void refuse_data() { yet_to_join_ = true; }
  // Recomputes refuses_some(), and whether the store may expire and evict keys.
  void update();

  // Names the internal client that loads a dump, or 0 for none. Other clients get -LOADING.
  void set_loader(uint64_t client_id);
  // Recovery changes the store between turns, and those turns must not commit it. After
  // end_recovery() clients still get -LOADING until set_loader() is called.
  void begin_recovery();
  void end_recovery() { recovering_ = false; }
  bool recovering() const { return recovering_; }
  // A new region serves no data before it has its first copy.
  void set_awaits_copy(bool awaits);
  bool awaits_copy() const { return awaits_copy_; }
  // A region that the others have given up refuses writes, which could never reach them.
  void set_obsolete_region(bool is_obsolete);
  bool is_obsolete_region() const { return is_obsolete_region_; }
  // Whether keys are missing for any other reason.
  bool loading_locally() const { return yet_to_join_ || fenced_ || loader_ != 0; }
  bool loading() const { return awaits_copy_ || loading_locally(); }
  // Whether the command gets -LOADING. A node that has yet to join serves the commands that need no
  // data. So does every node while one of them loads, except that the internal client that
  // replicates a master (`follower`) may use data too.
  bool refuses_as_loading(const CommandSpec& spec, uint64_t client_id, bool follower) const {
    if (!loading() || loader_ == client_id) return false;
    const bool no_data = yet_to_join_ || awaits_copy_ || recovering_ || (fenced_ && !follower);
    return (loader_ != 0 && !spec.has(command_flag::kLoading)) || (no_data && spec.uses_data());
  }

  // A lone node refuses data while a shard has changes that `appendfsync always` cannot sync,
  // because no reply may show them. In a cluster other nodes take over instead.
  void count_unsyncable_shard(int change);
  bool hides_unsynced_data() const;

  // While a script runs for long, most commands get -BUSY. `killer` is the command that ends the
  // script, or empty when the script has ended. It must view static storage.
  void set_busy(std::string_view killer);
  std::string_view killer() const { return killer_; }

 private:
  ShardEnv& env_;
  bool refuses_some_ = false;
  bool yet_to_join_ = false;
  bool fenced_ = false;  // some node loads a dump (ClusterView::load())
  bool recovering_ = false;
  bool awaits_copy_ = false;
  bool is_obsolete_region_ = false;
  int unsyncable_shards_ = 0;
  uint64_t loader_ = 0;
  std::string_view killer_;
};

}  // namespace quorate::redis
