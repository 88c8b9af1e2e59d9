// LoadFence keeps all members from serving data while this node loads a file, and after a load that
// did not finish.
//
// The fence is the cluster's LoadState (cluster/load_state.h). raise() and lower() wait until every
// healthy member has acknowledged the change, but at most for kAcknowledgeTimeoutUs. A fence that a
// failure or a crash leaves behind stays until another load has finished or the operator accepts
// the partial data. Thread: the control thread.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "quorate/membership/cluster_control.h"
#include "quorate/runtime/loop.h"

namespace quorate::server {

class LoadFence {
 public:
  static constexpr uint64_t kAcknowledgeTimeoutUs = 5'000'000;
  using Done = std::move_only_function<void(runtime::Status)>;

  // REQUIRES: `loop` and `control` outlive this object.
  LoadFence(runtime::Loop& loop, ClusterControl& control, const object::NodeId& self)
      : loop_(loop), control_(control), self_(self) {}

  // Call this before the first key is removed. Fails if another node is loading or a slot has no
  // quorum.
  void raise(const std::string& file, Done done);
  // Call this after the last key is stored. Fails if another node has taken over the fence.
  void lower(Done done);
  // Marks the load as failed. The fence stays up.
  void abandon();
  // Call this after each view is published, in a separate task.
  void view_changed();

 private:
  bool is_own(const std::optional<cluster::LoadState>& load) const {
    return load && load->loader == self_ && !load->failed;
  }
  runtime::Status check_cluster() const;
  void await_members(runtime::Status saved, Done done);
  bool acknowledged_by_all() const;
  void end_wait();
  void record_pending_state();

  runtime::Loop& loop_;
  ClusterControl& control_;
  const object::NodeId self_;
  bool loading_ = false;    // between raise() and lower() or abandon()
  bool recording_ = false;  // a change of settings is being saved
  bool reported_ = false;   // the interruption has been logged
  Done waiting_;
  std::unique_ptr<runtime::Timer> timeout_;
};

}  // namespace quorate::server
