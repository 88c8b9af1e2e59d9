// LeftOut: counts the data of another server that this cluster could not take over while it
// replicated that server or loaded its files.
//
// The counts are a setting of the cluster, so every member has them on disk. A load replaces all
// keys and therefore the counts, too. Thread: values.
#pragma once

#include <cstdint>
#include <string_view>

#include "quorate/cluster/member_list.h"

namespace quorate::cluster {

inline constexpr std::string_view kLeftOutSetting = "left-out";

struct LeftOut {
  uint64_t commands = 0;  // that were unknown or failed
  uint64_t keys = 0;      // of modules

  uint64_t total() const { return commands + keys; }

  static LeftOut of(const MemberList& members);
  // The setting that replaces the counts in the list by these.
  Setting setting(const MemberList& members) const;

  friend bool operator==(const LeftOut&, const LeftOut&) = default;
};

}  // namespace quorate::cluster
