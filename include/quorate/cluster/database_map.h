// DatabaseMap: where the data of each database is stored, so that SWAPDB moves no key.
//
// A database is `shown` to clients under one number and `stored` under another: tables, journals
// and messages between nodes know the latter. The map is a setting of the cluster: every member,
// and each that joins, has it on its disk. Thread: values. See docs/internals/storage.md.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

#include "quorate/cluster/member_list.h"

namespace quorate::cluster {

inline constexpr std::string_view kDatabasesSetting = "databases";

class DatabaseMap {
 public:
  DatabaseMap() = default;
  // The cluster's, from the setting in its list. Without one, or if that makes no sense, nothing
  // was swapped.
  static DatabaseMap of(const MemberList& members);

  template <class Number>
  Number stored(Number shown) const {
    return static_cast<size_t>(shown) < stored_.size() ? static_cast<Number>(stored_[shown])
                                                       : shown;
  }
  template <class Number>
  Number shown(Number stored) const {
    const auto at = std::ranges::find(stored_, stored);
    return at == stored_.end() ? stored : static_cast<Number>(at - stored_.begin());
  }
  // Exchanges what is shown as these two.
  void swap(uint16_t one, uint16_t other);
  // Databases from this number on are stored as they are shown.
  size_t size() const { return stored_.size(); }
  // As a setting that takes the place of the list's.
  Setting setting(const MemberList& members) const;

  friend bool operator==(const DatabaseMap&, const DatabaseMap&) = default;

 private:
  std::vector<uint16_t> stored_;  // by the number shown
};

}  // namespace quorate::cluster
