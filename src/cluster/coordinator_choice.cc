#include "quorate/cluster/coordinator_choice.h"

#include <algorithm>
#include <string>
#include <utility>

#include "quorate/cluster/node_id.h"
#include "quorate/cluster/shared_texts.h"
#include "quorate/object/codec.h"

namespace quorate::cluster {
namespace {

constexpr std::string_view kIncumbentSetting = "incumbent";

std::string candidacy_name(const object::NodeId& node) {
  return "candidacy " + object::node_id_text(node);
}

std::string probation_name(const object::NodeId& node) {
  return "probation " + object::node_id_text(node);
}

}  // namespace

Coordinators coordinators_of(const MemberList& members) {
  const Setting spread = configured_coordinators(Coordinators::spread, {});
  const bool is_spread = members.value_of(spread.name) == spread.value;
  return is_spread ? Coordinators::spread : Coordinators::single;
}

Setting configured_coordinators(Coordinators value, const object::NodeId& writer) {
  std::string text(kDirectiveValuePrefix);
  text += kCoordinatorsNames[std::to_underlying(value)];
  const SharedTexts texts{{std::string(kCoordinatorsDirective), text}};
  Setting setting = text_settings({}, TextKind::directive, texts).front();
  setting.version = 1;
  setting.writer = writer;
  return setting;
}

object::NodeId incumbent_of(const MemberList& members) {
  return object::parse_node_id(members.value_of(kIncumbentSetting)).value_or(object::NodeId());
}

// Each round has two versions: one for its winner, and one for a handover.
Setting incumbent_setting(const MemberList& members, const object::NodeId& incumbent,
                          const object::NodeId& writer, uint64_t round) {
  const Setting* const before = members.setting(kIncumbentSetting);
  const uint64_t version = std::max(2 * round, before == nullptr ? 0 : before->version + 1);
  return {std::string(kIncumbentSetting), version, writer, object::node_id_text(incumbent)};
}

bool is_on_probation(const MemberList& members, const object::NodeId& node) {
  return members.value_of(probation_name(node)) == "yes";
}

Setting probation_setting(const MemberList& members, const object::NodeId& node, bool is_on,
                          const object::NodeId& writer) {
  return next_setting(members, probation_name(node), is_on ? "yes" : "no", writer);
}

// A later release may append fields to the value.
std::optional<Candidacy> candidacy_of(const MemberList& members, const object::NodeId& node) {
  const Setting* const setting = members.setting(candidacy_name(node));
  if (setting == nullptr) return std::nullopt;
  object::ByteReader in(setting->value);
  Candidacy candidacy;
  candidacy.priority = static_cast<uint32_t>(in.varint());
  candidacy.memory_bytes_max = in.varint();
  candidacy.disk_bytes_max = in.varint();
  if (!in.ok()) return std::nullopt;
  return candidacy;
}

std::vector<Setting> candidacy_settings(const MemberList& members, const object::NodeId& node,
                                        const Candidacy& candidacy) {
  if (candidacy_of(members, node) == candidacy) return {};
  const Setting* const before = members.setting(candidacy_name(node));
  Setting setting{candidacy_name(node), before == nullptr ? 1 : before->version + 1, node, {}};
  object::ByteWriter out(setting.value);
  out.varint(candidacy.priority);
  out.varint(candidacy.memory_bytes_max);
  out.varint(candidacy.disk_bytes_max);
  return {std::move(setting)};
}

}  // namespace quorate::cluster
