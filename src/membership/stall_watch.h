// StallWatch makes this node impaired while its replies wait for a disk that does not respond, so
// that other replicas take over (docs/internals/consensus.md, "Disks that hang"). Gossip alone
// would not notice, because the control thread keeps responding.
//
// It counts samples rather than time, so a pause of the whole process is no stall. Thread: the
// control thread.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/runtime/disk_waits.h"
#include "quorate/runtime/loop.h"

namespace quorate::server {

class StallWatch {
 public:
  // REQUIRES: the loop and the waits of the shards outlive it.
  StallWatch(runtime::Loop& loop, const std::vector<const runtime::DiskWaits*>& shards);

  // Call it at the end of each turn. Returns whether is_stalled() has changed.
  bool update(const cluster::ClusterView& view);
  bool is_stalled() const { return is_stalled_; }

 private:
  struct Watched {
    const runtime::DiskWaits::Wait* wait = nullptr;
    uint64_t call = 0, samples = 0;  // the number of samples that have shown this call
  };

  void sample();

  runtime::Loop& loop_;
  std::vector<Watched> waits_;
  std::unique_ptr<runtime::Timer> timer_;  // null on a lone node
  uint64_t overdue_samples_ = 0;           // for which some call has been overdue
  uint64_t postponed_until_ = 0;           // a number of overdue samples
  bool is_stalled_ = false;
};

}  // namespace quorate::server
