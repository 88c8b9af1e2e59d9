#include "quorate/cluster/coordinator_choice.h"

#include <algorithm>
#include <string>
#include <utility>

#include "quorate/cluster/shared_texts.h"
#include "quorate/object/codec.h"
#include "quorate/object/wire.h"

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
  object::ByteReader in(members.value_of(candidacy_name(node)));
  const auto candidacy = wire::read<Candidacy>(in);
  if (!in.ok()) return std::nullopt;
  return candidacy;
}

std::vector<Setting> candidacy_settings(const MemberList& members, const object::NodeId& node,
                                        const Candidacy& candidacy) {
  if (candidacy_of(members, node) == candidacy) return {};
  return {next_setting(members, candidacy_name(node), wire::encode(candidacy), node)};
}

}  // namespace quorate::cluster
