#include "quorate/psync/master/last_restore_point.h"

#include <string>
#include <vector>

#include "quorate/engine/ask_control.h"
#include "quorate/runtime/words.h"

namespace quorate::redis {

uint64_t LastRestorePoint::time_in(const cluster::MemberList& members) {
  const cluster::Setting* const setting = members.setting(kSetting);
  return setting == nullptr ? 0 : runtime::number_in(setting->value).value_or(0);
}

// A time in the future would hide the death of the backup, so both times are limited to now.
void LastRestorePoint::note_stored(uint64_t time_ms) {
  own_ms_ = std::max(own_ms_, std::min(time_ms, env_.loop().clock().wall_ms()));
}

void LastRestorePoint::note_shared(uint64_t time_ms) {
  // While the write of forget() is in flight, an earlier write must not bring the time back.
  if (writes_in_flight_ != 0 && own_ms_ == 0 && shared_ms_ == 0) return;
  shared_ms_ = std::min(time_ms, env_.loop().clock().wall_ms());
  if (time_ms == 0) own_ms_ = 0;  // Some node has called forget().
}

void LastRestorePoint::share(bool is_backup_connected) {
  constexpr uint64_t kLagMsMax = 30'000;
  const uint64_t allowed_lag_ms = is_backup_connected ? kLagMsMax : 0;
  if (writes_in_flight_ == 0 && own_ms_ > shared_ms_ + allowed_lag_ms) write_setting(own_ms_);
}

void LastRestorePoint::forget() {
  if (time_ms() == 0) return;
  own_ms_ = shared_ms_ = 0;
  write_setting(0);
}

void LastRestorePoint::write_setting(uint64_t time_ms) {
  ++writes_in_flight_;
  change_settings(
      env_,
      [time_ms](const cluster::MemberList& members) {
        return std::vector{cluster::next_setting(members, kSetting, std::to_string(time_ms))};
      },
      [this](const runtime::Status& /*saved*/) { --writes_in_flight_; });
}

}  // namespace quorate::redis
