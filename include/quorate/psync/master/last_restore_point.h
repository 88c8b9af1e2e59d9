// LastRestorePoint is the time of the newest restore point that a continuous backup has stored.
//
// The node from which the backup reads knows it exactly. It copies the time to a cluster setting,
// so that a backup that has died is still reported after any node has restarted or was replaced.
// Each change of a setting costs all members a sync, so the setting lags by up to 30 s while the
// backup is connected.
//
// Thread: that of shard 0. The ShardEnv outlives this object. Times: Unix ms, and 0 for none.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string_view>

#include "quorate/cluster/member_list.h"
#include "quorate/engine/shard_env.h"

namespace quorate::redis {

class LastRestorePoint {
 public:
  static constexpr std::string_view kSetting = "last-restore-point";
  // Returns the time in that setting. Thread: any.
  static uint64_t time_in(const cluster::MemberList& members);

  explicit LastRestorePoint(ShardEnv& env) : env_(env) {}

  uint64_t time_ms() const { return std::max(own_ms_, shared_ms_); }

  // A backup has confirmed this restore point to this node.
  void note_stored(uint64_t time_ms);
  // The setting has changed to this time.
  void note_shared(uint64_t time_ms);
  // Writes the setting if that is due. A write that has failed is due again.
  void share(bool is_backup_connected);
  // Makes all nodes forget the time, because an operator has accepted that there is no backup.
  void forget();

 private:
  void write_setting(uint64_t time_ms);

  ShardEnv& env_;
  uint64_t own_ms_ = 0, shared_ms_ = 0;
  unsigned writes_in_flight_ = 0;
};

}  // namespace quorate::redis
