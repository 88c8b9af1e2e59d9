#include "quorate/config/configured_directives.h"

#include <algorithm>
#include <fmt/format.h>
#include <ranges>
#include <string_view>
#include <utility>

#include "quorate/acl/acl_text.h"
#include "quorate/cluster/data_format.h"
#include "quorate/config/config_directives.h"

namespace quorate::server {
namespace {

constexpr std::string_view kDirectivesRecord = "configured-directives ";

std::string directives_record_name(const object::NodeId& node) {
  return std::string(kDirectivesRecord) + object::node_id_text(node);
}

std::string digests_line(const Config& config) {
  const Config defaults;
  std::string line = " ";
  for (const Directive& directive : directives()) {
    if (!is_cluster_wide(&directive, config)) continue;
    const std::string value = directive.get(config);
    if (value == directive.get(defaults)) continue;
    line += fmt::format("{}={} ", directive.name, redis::password_digest(value));
  }
  return line;
}

// Returns the directive's word in the line, or an empty text if it is at its default.
std::string_view digest_word(std::string_view line, std::string_view name) {
  const size_t space = line.find(fmt::format(" {}=", name));
  if (space == std::string_view::npos) return {};
  line.remove_prefix(space + 1);
  return line.substr(0, line.find(' '));
}

}  // namespace

void ConfiguredDirectives::start(const object::NodeId& self, const Config& config) {
  configured_ = config;
  record_name_ = directives_record_name(self);
  started_line_ = rewritten_line_ = digests_line(config);
}

void ConfiguredDirectives::note_rewrite(const Config& config) {
  rewritten_line_ = digests_line(config);
}

std::vector<std::string> ConfiguredDirectives::known_lines(
    const cluster::MemberList& members) const {
  const bool uses_others = !configured_.persistence && !configured_.cluster_seeds.empty() &&
                           members.setting(record_name_) == nullptr;
  std::vector<std::string> lines;
  for (const auto& [name, setting] : members.settings()) {
    if (uses_others ? !name.starts_with(kDirectivesRecord) : name != record_name_) continue;
    for (const auto line : std::views::split(setting.value, '\n')) {
      lines.emplace_back(line.begin(), line.end());
    }
  }
  return lines;
}

cluster::SharedTexts ConfiguredDirectives::edits(const cluster::MemberList& members) const {
  const std::vector<std::string> lines = known_lines(members);
  if (lines.empty()) return {};
  const bool is_upgrading = common_data_format(members) < cluster::kConfigurationFormat;
  cluster::SharedTexts edited;
  for (const auto& [name, stored] : shared_texts_of(members, cluster::TextKind::directive)) {
    const Directive* const directive = find_directive(name);
    if (!is_cluster_wide(directive, configured_)) continue;
    // The placement of keys must not change before all members have been upgraded.
    if (is_upgrading && directive->has(kAlwaysShared)) continue;
    const auto is_same = [&, own = digest_word(started_line_, name)](const std::string& line) {
      return digest_word(line, name) == own;
    };
    std::string text = std::string(cluster::kDirectiveValuePrefix) + directive->get(configured_);
    if (text != stored && std::ranges::none_of(lines, is_same))
      edited.emplace(name, std::move(text));
  }
  return edited;
}

// The next start may find either the rewritten file or, as in a container, the original one.
std::vector<cluster::Setting> ConfiguredDirectives::record(
    const cluster::MemberList& members) const {
  std::string lines = started_line_;
  if (rewritten_line_ != started_line_) lines += "\n" + rewritten_line_;
  if (members.value_of(record_name_) == lines) return {};
  return {cluster::next_setting(members, record_name_, std::move(lines))};
}

void ConfiguredDirectives::copy_record(const object::NodeId& node, const cluster::MemberList& from,
                                       cluster::MemberList& to) {
  if (const cluster::Setting* const record = from.setting(directives_record_name(node)))
    to.merge(*record);
}

}  // namespace quorate::server
