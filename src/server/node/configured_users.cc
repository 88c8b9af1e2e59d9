#include "server/node/configured_users.h"

#include <algorithm>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <iterator>
#include <ranges>

#include "quorate/acl/acl_text.h"
#include "quorate/acl/acl_user.h"
#include "quorate/runtime/events.h"
#include "quorate/runtime/log.h"

namespace quorate::server {
namespace {

constexpr std::string_view kAppliedUsers = "applied-users ";
constexpr std::string_view kAppliedPassword = "applied-requirepass ";

// The digest covers the kind, so that it differs from the one in a user's rules.
cluster::Setting applied_record(std::string_view kind, std::string_view content) {
  const std::string prefix(kind);
  return {prefix + redis::password_digest(prefix + std::string(content)), 1, {}, ""};
}

// The first record of a kind only tells the cluster what it has been running with.
bool is_new_content(const cluster::MemberList& members, std::string_view kind,
                    std::string_view content) {
  const auto first = members.settings().lower_bound(kind);
  return first != members.settings().end() && first->first.starts_with(kind) &&
         members.setting(applied_record(kind, content).name) == nullptr;
}

}  // namespace

runtime::Status ConfiguredUsers::read(std::string_view lines, const Config& config) {
  std::string source = config.aclfile.empty() ? "users of the configuration" : config.aclfile;
  auto users = redis::read_users(lines, source, config.acl_all_channels, commands_);
  if (!users) return std::unexpected(users.error());
  users_ = *std::move(users);
  source_ = std::move(source);
  return {};
}

std::vector<cluster::Setting> ConfiguredUsers::records(const cluster::MemberList& members,
                                                       std::string_view requirepass) const {
  std::vector<cluster::Setting> settings{applied_record(kAppliedUsers, redis::user_lines(users_)),
                                         applied_record(kAppliedPassword, requirepass)};
  std::erase_if(settings, [&](const auto& of) { return members.setting(of.name) != nullptr; });
  return settings;
}

std::vector<cluster::Setting> ConfiguredUsers::reconcile(const cluster::MemberList& members,
                                                         std::string_view requirepass,
                                                         bool may_override) const {
  const cluster::SharedTexts stored = shared_texts_of(members, cluster::TextKind::user);
  cluster::SharedTexts changes = user_changes(
      stored, may_override && is_new_content(members, kAppliedUsers, redis::user_lines(users_)));
  changes.merge(password_change(
      stored, requirepass, may_override && is_new_content(members, kAppliedPassword, requirepass)));
  std::vector<cluster::Setting> settings = text_settings(members, cluster::TextKind::user, changes);
  std::ranges::move(records(members, requirepass), std::back_inserter(settings));
  return settings;
}

// A configuration without users deletes none, and one without the default user leaves that alone.
// Otherwise a node that was started without its options would open the whole cluster.
cluster::SharedTexts ConfiguredUsers::user_changes(const cluster::SharedTexts& stored,
                                                   bool is_new) const {
  if (users_.empty()) return {};
  cluster::SharedTexts changes = users_;
  for (const auto& [name, rules] : stored) {
    const auto own = users_.find(name);
    if (own == users_.end() && name != redis::kDefaultUser) changes.emplace(name, std::string());
    if (own != users_.end() && own->second == rules) changes.erase(name);
  }
  if (changes.empty()) return {};
  const std::string names = fmt::format("{}", fmt::join(changes | std::views::keys, ", "));
  if (is_new) {
    runtime::log_event(
        runtime::EventKind::configuration, runtime::Severity::notice,
        fmt::format("'{}' is new to the cluster, and changes these users: {}", source_, names));
    return changes;
  }
  spdlog::warn(
      "'{}' is not applied, because it is not new to the cluster, or this is the node's first "
      "start "
      "in it with this release. The cluster's rules differ for these users: {}",
      source_, names);
  return {};
}

// Each node's own requirepass applies as long as the cluster has no rules for the default user. A
// new one creates those rules, so that it also revokes the old one on the other nodes.
cluster::SharedTexts ConfiguredUsers::password_change(const cluster::SharedTexts& stored,
                                                      std::string_view requirepass,
                                                      bool is_new) const {
  const auto user = stored.find(redis::kDefaultUser);
  const bool has_rules = user != stored.end();
  if (requirepass.empty() || users_.contains(redis::kDefaultUser) || (!has_rules && !is_new))
    return {};
  std::string rules = has_rules ? redis::rules_with_password(user->second, requirepass, commands_)
                                : redis::default_rules(requirepass);
  if (has_rules && rules == user->second) return {};
  if (is_new) {
    runtime::log_event(
        runtime::EventKind::configuration, runtime::Severity::notice,
        "requirepass is new to the cluster, and replaces the default user's passwords");
    return {{std::string(redis::kDefaultUser), std::move(rules)}};
  }
  spdlog::warn(
      "requirepass is not applied, because it is not new to the cluster, or this is the node's "
      "first "
      "start in it with this release. The cluster's default user has other passwords");
  return {};
}

}  // namespace quorate::server
