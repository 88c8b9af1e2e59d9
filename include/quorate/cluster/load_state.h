// LoadState: the load of a file that has begun to replace all keys of the cluster.
//
// It is a setting of the cluster, so every member has it on its disk. It is set before the first
// key is removed and cleared when the last one is stored; in between no member serves data. Each
// member acknowledges every version in a setting of its own. Thread: values.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/member_list.h"

namespace quorate::cluster {

inline constexpr std::string_view kLoadSetting = "load";

struct LoadState {
  object::NodeId loader{};
  std::string file;  // in the loader's data directory
  bool failed = false;

  friend bool operator==(const LoadState&, const LoadState&) = default;

  // Nothing: the last load has finished, or there never was one.
  static std::optional<LoadState> of(const MemberList& members);
  // The setting that replaces the list's with this state.
  Setting setting(const MemberList& members) const;
  // The setting that ends the load.
  static Setting none(const MemberList& members, const object::NodeId& writer);

  // Whether the node has the list's present version of the setting on its disk.
  static bool acknowledged_by(const MemberList& members, const object::NodeId& node);
  // The setting that says so; empty if it says so already.
  static std::vector<Setting> acknowledgement(const MemberList& members,
                                              const object::NodeId& self);
};

}  // namespace quorate::cluster
