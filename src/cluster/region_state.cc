#include "quorate/cluster/region_state.h"

#include <algorithm>
#include <utility>

#include "quorate/object/key.h"

namespace quorate::cluster {
namespace {

constexpr std::string_view kRegionSetting = "region", kRegionRecordPrefix = "region ";
constexpr std::string_view kRefusalPrefix = "refused by region ";
constexpr unsigned kForgottenShift = 39, kRegionIncarnationShift = 40;

}  // namespace

bool is_region_name(std::string_view name) {
  constexpr size_t kBytesMax = 32;
  return !name.empty() && name.size() <= kBytesMax &&
         name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-") == std::string_view::npos;
}

// A later stage wins when a lone node joins a cluster.
Setting RegionIdentity::setting(const MemberList& members) const {
  constexpr uint64_t kVersionsPerStage = 1 << 20;
  const Setting* const before = members.setting(kRegionSetting);
  const uint64_t version = std::max(before == nullptr ? 0 : before->version + 1,
                                    std::to_underlying(stage) * kVersionsPerStage);
  return {std::string(kRegionSetting), version, {}, wire::encode(*this)};
}

Setting RegionRecord::setting(std::string_view region) const {
  return {std::string(kRegionRecordPrefix).append(region), packed(), {}, {}};
}

uint64_t RegionRecord::packed() const {
  return incarnation << kRegionIncarnationShift |
         static_cast<uint64_t>(forgotten) << kForgottenShift | round;
}

RegionRecord RegionRecord::unpacked(uint64_t number) {
  constexpr uint64_t kForgottenBit = uint64_t{1} << kForgottenShift;
  return {number >> kRegionIncarnationShift, (number & kForgottenBit) != 0, number % kForgottenBit};
}

RegionState RegionState::of(const MemberList& members) {
  RegionState state;
  for (const auto& [name, setting] : members.settings()) {
    if (name == kRegionSetting) {
      object::ByteReader in(setting.value);
      const auto stored = wire::read<RegionIdentity>(in);
      if (in.ok()) state.identity = stored;
    } else if (name.starts_with(kRefusalPrefix)) {
      if (!setting.value.empty()) state.refused_by.insert(name.substr(kRefusalPrefix.size()));
    } else if (includes(setting)) {
      state.others[name.substr(kRegionRecordPrefix.size())] =
          RegionRecord::unpacked(setting.version);
    }
  }
  return state;
}

bool RegionState::includes(const Setting& setting) {
  return setting.name == kRegionSetting || setting.name.starts_with(kRegionRecordPrefix) ||
         setting.name.starts_with(kRefusalPrefix);
}

RegionRecord RegionState::record_of(std::string_view region) const {
  const auto at = others.find(region);
  return at == others.end() ? RegionRecord() : at->second;
}

bool RegionState::is_linked_to(std::string_view region) const {
  const RegionRecord record = record_of(region);
  return record.incarnation != 0 && !record.forgotten;
}

bool RegionState::is_linked() const {
  return std::ranges::any_of(others, [](const auto& other) { return !other.second.forgotten; });
}

Setting refusal_setting(const MemberList& members, std::string_view region, bool is_refused) {
  const std::string name = std::string(kRefusalPrefix).append(region);
  return next_setting(members, name, is_refused ? "yes" : "");
}

void copy_region_state(const MemberList& from, MemberList& to) {
  for (const auto& [name, setting] : from.settings()) {
    if (RegionState::includes(setting)) to.merge(setting);
  }
}

// The ids of founded data sets are odd.
void detach_from_region(const MemberList& cluster, MemberList& alone) {
  RegionIdentity identity = RegionState::of(cluster).identity;
  if (identity.data_set == 0) return;
  identity.stage = RegionIdentity::Stage::complete;
  identity.data_set = XXH3_64bits(alone.members().begin()->first.data(), sizeof(object::NodeId))
                      << 1;
  Setting setting = identity.setting(alone);
  setting.version = 1;
  alone.merge(setting);
}

}  // namespace quorate::cluster
