#include "quorate/acl/acl_users.h"

#include <utility>

#include "quorate/acl/acl_text.h"
#include "quorate/engine/shard_env.h"
#include "quorate/protocol/resp/quoted_text.h"
#include "quorate/runtime/log.h"

namespace quorate::redis {

bool AclUsers::take(std::shared_ptr<const cluster::SharedTexts> texts,
                    const std::string& password) {
  if (default_ != nullptr && texts == texts_ && password == password_) return false;
  texts_ = std::move(texts);
  password_ = password;
  const ByName known = std::exchange(users_, {});
  if (texts_ != nullptr) {
    for (const auto& [name, rules] : *texts_) add(name, rules, known);
  }
  if (!users_.contains(kDefaultUser)) {
    add(std::string(kDefaultUser), default_rules(password), known);
  }
  default_ = users_.find(kDefaultUser)->second;
  by_number_.clear();
  for (const auto& [name, user] : users_) by_number_.emplace(user->number(), user);
  return true;
}

// A user whose rules have not changed keeps its object.
void AclUsers::add(const std::string& name, const std::string& rules, const ByName& known) {
  const auto before = known.find(name);
  if (before != known.end() && before->second->text() == rules) {
    users_.emplace(*before);
    return;
  }
  auto user = user_of(name, rules, commands_);
  // The rules may come from another release. A user whose rules do not parse is disabled.
  if (!user)
    spdlog::warn("The user '{}' is disabled, because its rules cannot be parsed: {}",
                 redacted(name), redacted(user.error().message));
  users_.emplace(name,
                 std::make_shared<const AclUser>(user ? *std::move(user) : AclUser(name, false)));
}

std::shared_ptr<const AclUser> AclUsers::find(std::string_view name) const {
  const auto at = users_.find(name);
  return at == users_.end() ? nullptr : at->second;
}

std::shared_ptr<const AclUser> AclUsers::find(uint64_t number) const {
  const auto at = by_number_.find(number);
  return at == by_number_.end() ? nullptr : at->second;
}

void AclUsers::begin(ClientState& client) const {
  client.authenticated = false;
  follow(client, default_);
}

void AclUsers::log_in(ClientState& client, std::shared_ptr<const AclUser> user) const {
  client.authenticated = true;
  follow(client, std::move(user));
}

void AclUsers::follow(ClientState& client, std::shared_ptr<const AclUser> user) const {
  const bool open = default_->enabled() && default_->needs_no_password();
  client.authenticated = client.authenticated || open;
  client.was_known = client.was_known || client.authenticated;
  client.restricted_as = client.authenticated && user->may_do_all() ? 0 : user->number();
  client.user = std::move(user);
}

SelectedDatabase database_for_acl(const ShardEnv& env, uint16_t shown) {
  return {shown, env.settings().databases};
}

}  // namespace quorate::redis
