// A node that has no directives of a region uses those that another member has from its
// configuration. They are shared texts like those of CONFIG SET, under names of their own, so that
// they override neither a node's configuration nor CONFIG SET.
#include <array>
#include <string>

#include "quorate/config/config_directives.h"
#include "quorate/runtime/log.h"

namespace quorate::server {
namespace {

// `region` comes first, because the others need it.
constexpr std::array<std::string_view, 3> kInherited{"region", "region-link", "conflict-policy"};

std::string inherited_name(std::string_view directive) {
  return "configured:" + std::string(directive);
}

}  // namespace

// The member that has written a text also withdraws it when its configuration no longer has it.
cluster::SharedTexts ConfigStore::inheritable_changes(const cluster::MemberList& members,
                                                      const object::NodeId& self) const {
  const auto records = text_records(members, cluster::TextKind::directive);
  cluster::SharedTexts changes;
  for (const std::string_view name : kInherited) {
    const std::string value =
        configured_->region.name.empty() ? "" : find_directive(name)->get(*configured_);
    const std::string text = std::string(cluster::kDirectiveValuePrefix) + value;
    const auto record = records.find(inherited_name(name));
    const bool is_known = record != records.end();
    if (is_known && record->second.value == text) continue;
    if (!value.empty() || (is_known && record->second.writer == self))
      changes.emplace(inherited_name(name), text);
  }
  return changes;
}

void ConfigStore::inherit(const Records& before) {
  if (!configured_->region.name.empty()) return;
  for (const std::string_view name : kInherited) {
    const auto record = adopted_.find(inherited_name(name));
    const auto known = before.find(inherited_name(name));
    if (record == adopted_.end() || adopted_.contains(std::string(name))) continue;
    if (known != before.end() && known->second == record->second) continue;
    std::string_view value = record->second.value;
    if (!value.starts_with(cluster::kDirectiveValuePrefix)) continue;
    value.remove_prefix(cluster::kDirectiveValuePrefix.size());
    if (find_directive(name)->get(*current_) == value) continue;
    const Change inherited{name, value};
    if (const auto status = change({&inherited, 1}, Origin::cluster); !status) {
      spdlog::warn("The cluster's '{}' cannot be applied: {}", name, status.error().message);
    } else {
      spdlog::info("Applied the '{}' from the configuration of another member", name);
    }
  }
}

}  // namespace quorate::server
