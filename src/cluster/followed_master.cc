#include "quorate/cluster/followed_master.h"

#include <charconv>

namespace quorate::cluster {
namespace {

// Each of these flags is set while its value is the version of kReplicaOfSetting, so every
// REPLICAOF clears them all.
constexpr std::string_view kLinkSetting = "replicaof-link";
constexpr std::string_view kWrittenSetting = "replicaof-written";

bool is_flag_set(const MemberList& members, std::string_view name, uint64_t order) {
  return members.value_of(name) == std::to_string(order);
}

}  // namespace

std::optional<ReplicatedMaster> ReplicatedMaster::of(const MemberList& members) {
  const Setting* const setting = members.setting(kReplicaOfSetting);
  if (setting == nullptr) return std::nullopt;
  const std::string& text = setting->value;  // "port host"
  ReplicatedMaster master;
  const char* const last = text.data() + text.size();
  const auto [end, error] = std::from_chars(text.data(), last, master.port);
  if (error != std::errc{} || master.port == 0 || last - end < 2 || *end != ' ')
    return std::nullopt;
  master.host.assign(end + 1, last);
  master.order = setting->version;
  master.linked = is_flag_set(members, kLinkSetting, master.order);
  return master;
}

Setting ReplicatedMaster::setting(const MemberList& members, const std::string& host,
                                  uint16_t port) {
  return next_setting(members, kReplicaOfSetting, std::to_string(port) + " " + host);
}

Setting ReplicatedMaster::none(const MemberList& members) {
  return next_setting(members, kReplicaOfSetting, {});
}

std::vector<Setting> ReplicatedMaster::link_setting(const MemberList& members, bool linked) {
  const auto master = of(members);
  if (!master || master->linked == linked) return {};
  return {next_setting(members, kLinkSetting, linked ? std::to_string(master->order) : "")};
}

Promotion promotion_of(const MemberList& members) {
  const Setting* const followed = members.setting(kReplicaOfSetting);
  if (followed == nullptr || ReplicatedMaster::of(members)) return Promotion::none;
  const bool written = is_flag_set(members, kWrittenSetting, followed->version);
  return written ? Promotion::written : Promotion::unwritten;
}

std::vector<Setting> written_setting(const MemberList& members) {
  if (promotion_of(members) != Promotion::unwritten) return {};
  const uint64_t order = members.setting(kReplicaOfSetting)->version;
  return {next_setting(members, kWrittenSetting, std::to_string(order))};
}

}  // namespace quorate::cluster
