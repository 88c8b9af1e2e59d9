// DatabaseMap maps the database numbers that clients use to the numbers under which the data is
// stored, so that SWAPDB does not have to move keys.
//
// Clients see the `shown` number. Tables, journals and peer messages use the `stored` number. The
// map is a cluster setting, so every member has it on disk, including members that join later.
// Thread: a plain value without shared state. See docs/internals/storage.md.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

#include "quorate/cluster/member_list.h"
#include "quorate/object/wire.h"

namespace quorate::cluster {

inline constexpr std::string_view kDatabasesSetting = "databases";

class DatabaseMap {
 public:
  DatabaseMap() = default;
  // Reads the map from the cluster setting. A missing or malformed setting yields the identity map.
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
  // Swaps two databases, given by their shown numbers.
  void swap(uint16_t one, uint16_t other);
  // All databases from this number on are stored under their shown number.
  size_t size() const { return stored_.size(); }
  // Encodes the map as a setting that supersedes the one in `members`.
  Setting setting(const MemberList& members) const;
  void fields(this auto& self, auto& io) { io(wire::tag(kFormat), wire::rest(self.stored_)); }

  friend bool operator==(const DatabaseMap&, const DatabaseMap&) = default;

 private:
  static constexpr uint8_t kFormat = 1;

  std::vector<uint16_t> stored_;  // indexed by the shown number
};

}  // namespace quorate::cluster
