// LoadState describes an unfinished load of a file that replaces all keys of the cluster.
//
// It is a cluster setting, so every member has it on disk. It is set before the first key is
// removed and cleared when the last one is stored; in between no member serves data. Each member
// acknowledges every version in a setting of its own. Thread: a plain value without shared state.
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

  // Returns nullopt if the last load has finished, or if there never was one.
  static std::optional<LoadState> of(const MemberList& members);
  // Encodes this state as a setting that supersedes the one in `members`.
  Setting setting(const MemberList& members) const;
  // Returns the setting that ends the load.
  static Setting none(const MemberList& members, const object::NodeId& writer);

  // Whether `node` has acknowledged that it has the current version of the setting on disk.
  static bool acknowledged_by(const MemberList& members, const object::NodeId& node);
  // Returns the setting with this node's acknowledgement. Empty if it has already acknowledged.
  static std::vector<Setting> acknowledgement(const MemberList& members,
                                              const object::NodeId& self);
};

}  // namespace quorate::cluster
