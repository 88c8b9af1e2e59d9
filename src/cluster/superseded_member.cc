#include "quorate/cluster/superseded_member.h"

#include <string>

namespace quorate::cluster {
namespace {

std::string superseded_name(const object::NodeId& member) {
  return "superseded " + object::node_id_text(member);
}

}  // namespace

Setting superseded_setting(const object::NodeId& member, const object::NodeId& writer) {
  return {superseded_name(member), 1, writer, ""};
}

bool is_superseded(const MemberList& members, const object::NodeId& member) {
  const Setting* const mark = members.setting(superseded_name(member));
  const Member* const writer = mark == nullptr ? nullptr : members.find(mark->writer);
  if (writer == nullptr || !writer->belongs()) return false;
  const Setting* const opposite = members.setting(superseded_name(writer->id));
  const bool is_mutual = opposite != nullptr && opposite->writer == member;
  return !is_mutual || writer->id < member;
}

}  // namespace quorate::cluster
