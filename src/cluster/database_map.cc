#include "quorate/cluster/database_map.h"

#include <numeric>
#include <utility>

namespace quorate::cluster {

DatabaseMap DatabaseMap::of(const MemberList& members) {
  auto map = wire::decode<DatabaseMap>(members.value_of(kDatabasesSetting)).value_or(DatabaseMap());
  std::vector<uint16_t> each = map.stored_;
  std::ranges::sort(each);
  for (size_t i = 0; i < each.size(); ++i) {
    if (each[i] != i) return {};
  }
  return map;
}

void DatabaseMap::swap(uint16_t one, uint16_t other) {
  const size_t known = stored_.size();
  stored_.resize(std::max({known, one + size_t{1}, other + size_t{1}}));
  std::iota(stored_.begin() + static_cast<ptrdiff_t>(known), stored_.end(),
            static_cast<uint16_t>(known));
  std::swap(stored_[one], stored_[other]);
  while (!stored_.empty() && stored_.back() == stored_.size() - 1) stored_.pop_back();
}

Setting DatabaseMap::setting(const MemberList& members) const {
  return next_setting(members, kDatabasesSetting, wire::encode(*this));
}

}  // namespace quorate::cluster
