// LeftOut counts the data of another server that this cluster could not import while it replicated
// that server or loaded its files.
//
// The counts are a cluster setting, so every member has them on disk. A load replaces all keys and
// therefore the counts, too. Thread: a plain value without shared state.
#pragma once

#include <cstdint>
#include <string_view>

#include "quorate/cluster/member_list.h"
#include "quorate/runtime/error.h"

namespace quorate::cluster {

inline constexpr std::string_view kLeftOutSetting = "left-out";

struct LeftOut {
  uint64_t commands = 0;  // commands that were unknown or failed
  uint64_t keys = 0;      // keys whose types belong to Redis modules

  uint64_t total() const { return commands + keys; }
  // Fails with the reason unless nothing is left out. Whatever could erase the last copy of that
  // data calls this first: a promotion, a full synchronisation of a replica, and a save.
  runtime::Status check_none() const;

  static LeftOut of(const MemberList& members);
  // Encodes the counts as a setting that supersedes the one in `members`.
  Setting setting(const MemberList& members) const;

  friend bool operator==(const LeftOut&, const LeftOut&) = default;
};

}  // namespace quorate::cluster
