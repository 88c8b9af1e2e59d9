// MoveWait delays the move of a node whose configured weight or zone has changed. The node gives up
// its slots (joining.h) only after the cluster has been unchanged for kQuietUs. By then it has
// received the state of all other members, and they have dropped most of the data that they no
// longer own. The same wait precedes the founding of a cluster whose members are all joining.
// Thread: the control thread.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <utility>

#include "quorate/cluster/member_list.h"
#include "quorate/runtime/loop.h"

namespace quorate::server {

class MoveWait {
 public:
  static constexpr uint64_t kQuietUs = 30'000'000;

  // `over` is called when the quiet period has elapsed.
  MoveWait(runtime::Loop& loop, std::function<void()> over) : loop_(loop), over_(std::move(over)) {}

  // Restarts the quiet period after a change in the cluster. `wanted` says whether the node needs
  // to move at all.
  void begin(const cluster::MemberList& list, bool wanted) {
    members_ = list.members();
    is_over_ = false;
    timer_.reset();
    if (!wanted) return;
    timer_ = loop_.start_timer(kQuietUs, 0, [this] {
      const auto timer = std::move(timer_);
      is_over_ = true;
      over_();
    });
  }
  // Does the same, unless the members are as they were. A change of a setting, such as the
  // incumbent coordinator or a probation, does not delay the move.
  void follow(const cluster::MemberList& list, bool wanted) {
    const bool is_waiting = timer_ != nullptr || is_over_;
    if (members_ != list.members() || wanted != is_waiting) begin(list, wanted);
  }
  bool is_over() const { return is_over_; }

 private:
  runtime::Loop& loop_;
  const std::function<void()> over_;
  std::unique_ptr<runtime::Timer> timer_;
  cluster::MemberList::Members members_;  // at the beginning of the quiet period
  bool is_over_ = false;
};

}  // namespace quorate::server
