#include "quorate/cluster/load_state.h"

#include <utility>

namespace quorate::cluster {
namespace {

// The setting's value is one of these prefixes, followed by the file name.
constexpr std::string_view kLoadRunning = "running ", kLoadFailed = "failed ";

// A node that restarts marks its load as failed before it learns that another load has begun or
// that the operator has ended this one. Those two changes raise the version by more, so they win.
constexpr uint64_t kFailureStep = 1, kDecisionStep = 2;

Setting successor(const MemberList& members, std::string_view name, uint64_t step,
                  const object::NodeId& writer, std::string value) {
  const Setting* const before = members.setting(name);
  return {std::string(name), (before == nullptr ? 0 : before->version) + step, writer,
          std::move(value)};
}

std::string acknowledgement_name(const object::NodeId& node) {
  return "load-seen:" + object::node_id_text(node);
}

}  // namespace

std::optional<LoadState> LoadState::of(const MemberList& members) {
  const Setting* const setting = members.setting(kLoadSetting);
  if (setting == nullptr || setting->value.empty()) return std::nullopt;
  const std::string& text = setting->value;
  return LoadState{setting->writer, text.substr(text.find(' ') + 1),
                   !text.starts_with(kLoadRunning)};
}

Setting LoadState::setting(const MemberList& members) const {
  return successor(members, kLoadSetting, failed ? kFailureStep : kDecisionStep, loader,
                   std::string(failed ? kLoadFailed : kLoadRunning) + file);
}

Setting LoadState::none(const MemberList& members, const object::NodeId& writer) {
  return successor(members, kLoadSetting, kDecisionStep, writer, {});
}

bool LoadState::acknowledged_by(const MemberList& members, const object::NodeId& node) {
  const Setting* const load = members.setting(kLoadSetting);
  if (load == nullptr) return true;
  return members.value_of(acknowledgement_name(node)) == std::to_string(load->version);
}

std::vector<Setting> LoadState::acknowledgement(const MemberList& members,
                                                const object::NodeId& self) {
  if (acknowledged_by(members, self)) return {};
  return {successor(members, acknowledgement_name(self), 1, self,
                    std::to_string(members.setting(kLoadSetting)->version))};
}

}  // namespace quorate::cluster
