#include "server/configured_users.h"

#include <algorithm>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <iterator>
#include <ranges>

#include "quorate/acl/acl_text.h"
#include "quorate/acl/acl_user.h"
#include "quorate/cluster/imported_users.h"
#include "quorate/protocol/resp/quoted_text.h"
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

bool has_default_password(const cluster::SharedTexts& stored) {
  const auto user = stored.find(redis::kDefaultUser);
  return user != stored.end() && !user->second.contains(" nopass");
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

void ConfiguredUsers::start(const object::NodeId& self, std::string_view requirepass) {
  record_name_ = "configured-users " + object::node_id_text(self);
  saved_password_ = requirepass;
  digests_at_start_ = saved_digests();
  has_started_without_credentials_ = users_.empty() && requirepass.empty();
}

std::string ConfiguredUsers::users_digest() const {
  return redis::password_digest(record_name_ + " users " + redis::user_lines(users_));
}

// A `requirepass` beside rules for the default user has no effect, and counts as none.
std::string ConfiguredUsers::password_digest(std::string_view requirepass) const {
  const std::string password(users_.contains(redis::kDefaultUser) ? "" : requirepass);
  return redis::password_digest(record_name_ + " requirepass " + password);
}

std::string ConfiguredUsers::saved_digests() const {
  return users_digest() + " " + password_digest(saved_password_);
}

std::vector<cluster::Setting> ConfiguredUsers::ended_imports(
    const cluster::MemberList& members) const {
  std::vector<cluster::Setting> settings;
  for (const auto& [name, rules] : users_) {
    if (is_imported_user(members, name)) settings.push_back(import_mark(members, name, false));
  }
  return settings;
}

std::vector<cluster::Setting> ConfiguredUsers::records(const cluster::MemberList& members,
                                                       std::string_view requirepass) const {
  std::vector<cluster::Setting> settings{applied_record(kAppliedUsers, redis::user_lines(users_)),
                                         applied_record(kAppliedPassword, requirepass)};
  std::erase_if(settings, [&](const auto& of) { return members.setting(of.name) != nullptr; });
  // The next start may find either the saved values or, as in a container, the original ones.
  std::string record = kept_record_;
  if (const std::string saved = saved_digests(); saved != digests_at_start_) record += " " + saved;
  if (record != members.value_of(record_name_))
    settings.push_back(cluster::next_setting(members, record_name_, std::move(record)));
  return settings;
}

std::vector<cluster::Setting> ConfiguredUsers::reconcile(const cluster::MemberList& members,
                                                         std::string_view requirepass,
                                                         bool may_override) {
  const cluster::SharedTexts stored = shared_texts_of(members, cluster::TextKind::user);
  const std::string_view record = members.value_of(record_name_);
  const auto takes_effect = [&](std::string_view kind, std::string_view content,
                                const std::string& digest) {
    const bool has_changed = !record.empty() && !record.contains(digest);
    return may_override && (has_changed || is_new_content(members, kind, content));
  };
  cluster::SharedTexts changes =
      user_changes(stored, takes_effect(kAppliedUsers, redis::user_lines(users_), users_digest()),
                   !record.empty());
  changes.merge(
      password_change(stored, requirepass,
                      takes_effect(kAppliedPassword, requirepass, password_digest(requirepass))));
  // If the node has lost its options for one start, getting them back is no rollback.
  const bool has_lost_options = has_started_without_credentials_ && has_default_password(stored);
  kept_record_ = has_lost_options ? record : digests_at_start_;
  std::vector<cluster::Setting> settings = text_settings(members, cluster::TextKind::user, changes);
  std::ranges::move(records(members, requirepass), std::back_inserter(settings));
  return settings;
}

void ConfiguredUsers::review(const cluster::SharedTexts& stored, std::string_view requirepass) {
  if (password_state_ != State::in_force && accepts_password(stored, requirepass))
    password_state_ = State::in_force;
  if (users_state_ != State::in_force && differing_users(stored).empty())
    users_state_ = State::in_force;
}

// A configuration without users deletes none, and one without the default user leaves that alone.
// Otherwise a node that was started without its options would open the whole cluster.
cluster::SharedTexts ConfiguredUsers::differing_users(const cluster::SharedTexts& stored) const {
  if (users_.empty()) return {};
  cluster::SharedTexts changes = users_;
  for (const auto& [name, rules] : stored) {
    const auto own = users_.find(name);
    if (own == users_.end() && name != redis::kDefaultUser) changes.emplace(name, std::string());
    if (own != users_.end() && own->second == rules) changes.erase(name);
  }
  return changes;
}

bool ConfiguredUsers::accepts_password(const cluster::SharedTexts& stored,
                                       std::string_view requirepass) const {
  const auto user = stored.find(redis::kDefaultUser);
  return requirepass.empty() || users_.contains(redis::kDefaultUser) || user == stored.end() ||
         user->second.contains("#" + redis::password_digest(requirepass));
}

cluster::SharedTexts ConfiguredUsers::user_changes(const cluster::SharedTexts& stored,
                                                   bool takes_effect, bool has_record) {
  cluster::SharedTexts changes = differing_users(stored);
  if (changes.empty()) return {};
  const std::string names =
      redis::redacted(fmt::format("{}", fmt::join(changes | std::views::keys, ", ")));
  if (takes_effect) {
    runtime::log_event(runtime::EventKind::configuration, runtime::Severity::notice,
                       fmt::format("'{}' was edited, and changes these users: {}", source_, names));
    return changes;
  }
  // It is normal that ACL SETUSER adds users, or changes them while a node keeps its file.
  const auto is_deletion = [](const auto& change) { return change.second.empty(); };
  const bool is_normal = has_record || std::ranges::all_of(changes, is_deletion);
  users_state_ = is_normal ? State::changed : State::withdrawn;
  spdlog::warn("'{}' is not in force. The cluster's rules differ for these users: {}", source_,
               names);
  return {};
}

// Each node's own requirepass applies as long as the cluster has no rules for the default user. An
// edited one creates those rules, so that it also revokes the old one on the other nodes.
cluster::SharedTexts ConfiguredUsers::password_change(const cluster::SharedTexts& stored,
                                                      std::string_view requirepass,
                                                      bool takes_effect) {
  if (requirepass.empty() || users_.contains(redis::kDefaultUser)) return {};
  if (!takes_effect) {
    if (accepts_password(stored, requirepass)) return {};
    password_state_ = State::withdrawn;
    spdlog::warn("requirepass is not in force. The cluster's default user has other passwords");
    return {};
  }
  const auto user = stored.find(redis::kDefaultUser);
  const bool has_rules = user != stored.end();
  std::string rules = has_rules ? redis::rules_with_password(user->second, requirepass, commands_)
                                : redis::default_rules(requirepass);
  if (has_rules && rules == user->second) return {};
  runtime::log_event(runtime::EventKind::configuration, runtime::Severity::notice,
                     "requirepass was edited, and replaces the default user's passwords");
  return {{std::string(redis::kDefaultUser), std::move(rules)}};
}

}  // namespace quorate::server
