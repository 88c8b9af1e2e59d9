#include "psync/replica/left_out_counter.h"

#include <vector>

#include "quorate/cluster/left_out.h"
#include "quorate/engine/ask_control.h"

namespace quorate::redis {

void LeftOutCounter::count() {
  ++unsaved_;
  if (timer_ == nullptr) save();
}

void LeftOutCounter::save() {
  const uint64_t commands = std::exchange(unsaved_, 0);
  if (commands == 0) return;
  saving_ += commands;
  save_later();
  change_settings(
      env_,
      [commands](const cluster::MemberList& members) {
        cluster::LeftOut counts = cluster::LeftOut::of(members);
        counts.commands += commands;
        return std::vector{counts.setting(members)};
      },
      [this, commands, alive = std::weak_ptr(alive_)](const runtime::Status& status) {
        if (alive.expired()) return;
        saving_ -= commands;
        if (status) return saved_();
        unsaved_ += commands;
        save_later();
      });
}

void LeftOutCounter::save_later() {
  constexpr uint64_t kIntervalUs = 1'000'000;
  timer_ = nullptr;
  env_.loop().start_once(timer_, kIntervalUs, [this] { save(); });
}

bool LeftOutCounter::is_unreported() const {
  return unsaved_ + saving_ != 0 && env_.cluster().view().left_out().commands == 0;
}

}  // namespace quorate::redis
