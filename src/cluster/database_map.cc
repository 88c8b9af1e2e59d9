#include "quorate/cluster/database_map.h"

#include <numeric>
#include <utility>

#include "quorate/object/codec.h"

namespace quorate::cluster {
namespace {

constexpr uint8_t kMapFormat = 1;

}  // namespace

DatabaseMap DatabaseMap::of(const MemberList& members) {
  object::ByteReader in(members.value_of(kDatabasesSetting));
  if (in.byte() != kMapFormat) return {};
  DatabaseMap map;
  while (in.remaining() > 0) map.stored_.push_back(static_cast<uint16_t>(in.varint()));
  std::vector<uint16_t> each = map.stored_;
  std::ranges::sort(each);
  for (size_t i = 0; i < each.size(); ++i) {
    if (each[i] != i) return {};
  }
  return in.ok() ? map : DatabaseMap();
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
  Setting setting = next_setting(members, kDatabasesSetting, {});
  object::ByteWriter out(setting.value);
  out.byte(kMapFormat);
  for (const uint16_t stored : stored_) out.varint(stored);
  return setting;
}

}  // namespace quorate::cluster
