#include "quorate/cluster/left_out.h"

#include <charconv>
#include <fmt/format.h>
#include <string>

#include "quorate/cluster/followed_master.h"

namespace quorate::cluster {

LeftOut LeftOut::of(const MemberList& members) {
  LeftOut counts;
  const Setting* const setting = members.setting(kLeftOutSetting);
  if (setting == nullptr) return counts;
  const std::string& text = setting->value;  // "commands keys"
  const char* const end = text.data() + text.size();
  const char* const space = std::from_chars(text.data(), end, counts.commands).ptr;
  if (space != end) std::from_chars(space + 1, end, counts.keys);
  return counts;
}

runtime::Status LeftOut::check_none() const {
  if (total() == 0) return {};
  return runtime::fail(
      fmt::format("{} keys and {} commands of the previous server were left out, and this could "
                  "erase their last copy. DYN.LEFTOUT RESET gives them up",
                  keys, commands));
}

Setting LeftOut::setting(const MemberList& members) const {
  return next_setting(members, kLeftOutSetting,
                      std::to_string(commands) + " " + std::to_string(keys));
}

}  // namespace quorate::cluster
