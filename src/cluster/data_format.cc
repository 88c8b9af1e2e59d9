#include "quorate/cluster/data_format.h"

#include <algorithm>

namespace quorate::cluster {

// The format is the setting's version, so the announcement of a newer release wins.
Setting data_format_setting(const object::NodeId& node, uint64_t format) {
  return {"data-format " + object::node_id_text(node), format, node, ""};
}

uint64_t data_format_of(const MemberList& members, const object::NodeId& node) {
  const Setting* const announced = members.setting(data_format_setting(node).name);
  return announced == nullptr ? 0 : announced->version;
}

uint64_t common_data_format(const MemberList& members) {
  uint64_t format = kNewestDataFormat;
  for (const auto& [id, member] : members.members()) {
    if (member.belongs()) format = std::min(format, data_format_of(members, id));
  }
  return std::max(format, kLastReleaseFormat);
}

}  // namespace quorate::cluster
