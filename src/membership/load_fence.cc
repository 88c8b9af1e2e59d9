#include "quorate/membership/load_fence.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "quorate/membership/own_record.h"
#include "quorate/runtime/log.h"

namespace quorate::server {

using cluster::LoadState;
using cluster::MemberList;

runtime::Status LoadFence::check_cluster() const {
  const cluster::ClusterView& view = *control_.view();
  if (view.load() && view.load()->loader != self_ && !view.load_interrupted()) {
    return runtime::fail("another node is loading keys already");
  }
  // Without a quorum the load would fail at once, and its fence would later stop an intact cluster.
  const unsigned needed = std::max(view.quorum().read, view.quorum().write);
  for (uint16_t slot = 0; slot < object::kSlots; ++slot) {
    if (view.healthy_replicas(slot) < needed) return runtime::fail("some slots have no quorum");
  }
  return {};
}

void LoadFence::raise(const std::string& file, Done done) {
  if (auto possible = check_cluster(); !possible) return done(std::move(possible));
  loading_ = true;
  Done raised = [this, done = std::move(done)](runtime::Status status) mutable {
    if (status && !is_own(LoadState::of(control_.members()))) {
      status = runtime::fail("another node has begun to load keys");
    }
    loading_ = status.has_value();
    done(std::move(status));
  };
  control_.change_settings(
      [load = LoadState{self_, file, false}](const MemberList& members) {
        return std::vector{load.setting(members)};
      },
      [this, raised = std::move(raised)](runtime::Status saved) mutable {
        await_members(std::move(saved), std::move(raised));
      });
}

void LoadFence::lower(Done done) {
  const auto own = std::make_shared<bool>(false);
  control_.change_settings(
      [this, own](const MemberList& members) -> std::vector<cluster::Setting> {
        *own = is_own(LoadState::of(members));
        if (!*own) return {};
        return {LoadState::none(members, self_)};
      },
      [this, own, done = std::move(done)](runtime::Status saved) mutable {
        loading_ = false;
        if (saved && !*own) saved = runtime::fail("another node has taken over meanwhile");
        await_members(std::move(saved), std::move(done));
      });
}

void LoadFence::abandon() {
  loading_ = false;
  record_pending_state();
}

void LoadFence::await_members(runtime::Status saved, Done done) {
  if (!saved) return done(std::move(saved));
  waiting_ = std::move(done);
  if (acknowledged_by_all()) return end_wait();
  timeout_ = loop_.start_timer(kAcknowledgeTimeoutUs, 0, [this] {
    spdlog::warn(
        "Not all members have acknowledged the state of the load. They may serve "
        "data while it is incomplete");
    end_wait();
  });
}

bool LoadFence::acknowledged_by_all() const {
  return std::ranges::all_of(control_.view()->members(), [this](const auto& node) {
    return node.id == self_ || !node.healthy() ||
           LoadState::acknowledged_by(control_.members(), node.id);
  });
}

void LoadFence::end_wait() {
  const auto timer = std::move(timeout_);
  std::exchange(waiting_, nullptr)({});
}

void LoadFence::view_changed() {
  if (waiting_ != nullptr && acknowledged_by_all()) end_wait();
  record_pending_state();
  const cluster::ClusterView& view = *control_.view();
  const bool interrupted = view.load_interrupted();
  if (std::exchange(reported_, interrupted) || !interrupted) return;
  spdlog::error(
      "The load of '{}' by node {} was interrupted, so keys are missing and no data is served. "
      "Repeat it with DYN.LOAD (a replica repeats it by itself), or keep the loaded keys with "
      "DYN.LOAD ACCEPT PARTIAL",
      view.load()->file, name_in(control_.members(), view.load()->loader));
}

// Marks this node's load as failed if it is no longer running. Otherwise acknowledges the current
// load state.
void LoadFence::record_pending_state() {
  const auto due = [this](const MemberList& members) -> std::vector<cluster::Setting> {
    auto load = LoadState::of(members);
    if (!loading_ && is_own(load)) {
      load->failed = true;
      return {load->setting(members)};
    }
    if (members.size() == 1) return {};
    return LoadState::acknowledgement(members, self_);
  };
  if (recording_ || due(control_.members()).empty()) return;
  recording_ = true;
  // After an error, the next view triggers a retry.
  control_.change_settings(due, [this](const runtime::Status&) { recording_ = false; });
}

}  // namespace quorate::server
