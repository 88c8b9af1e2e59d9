#include "quorate/acl/acl_users.h"

#include <utility>

#include "quorate/acl/acl_log.h"
#include "quorate/acl/acl_text.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/protocol/resp/quoted_text.h"
#include "quorate/runtime/log.h"

namespace quorate::redis {
namespace {

std::string_view reason_text(AclDenial::Reason reason) {
  switch (reason) {
    case AclDenial::Reason::database:
      return "database";
    case AclDenial::Reason::key:
      return "key";
    case AclDenial::Reason::channel:
      return "channel";
    case AclDenial::Reason::command:
      break;
  }
  return "command";
}

void log_denial(ShardEngine& engine, const AclDenial& denial, const CommandSpec& spec, Args args,
                AclEvent event) {
  event.reason = reason_text(denial.reason);
  event.object = denial.argument == 0 ? spec.full_name : args[denial.argument];
  log_acl_event(engine, std::move(event));
}

std::string denial_text(const AclDenial& denial, const std::string& user, const CommandSpec& spec) {
  if (denial.reason == AclDenial::Reason::database) return "No permissions to access database";
  if (denial.reason == AclDenial::Reason::key) return "No permissions to access a key";
  if (denial.reason == AclDenial::Reason::channel) return "No permissions to access a channel";
  return "User " + user + " has no permissions to run the '" + std::string(spec.full_name) +
         "' command";
}

}  // namespace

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

SelectedDatabase database_for_acl(const ShardEngine& engine, uint16_t shown) {
  return {shown, engine.settings().databases};
}

std::string denial_of(ShardEngine& engine, const ClientState& client, const Request& request) {
  const CommandSpec& spec = *request.spec;
  const SelectedDatabase db = database_for_acl(engine, engine.databases().shown(request.db));
  const auto denial = client.user->denial(spec, request.args, db);
  if (!denial) return std::string(client.user->sort_denial(spec, request.args, db));
  log_denial(engine, *denial, spec, request.args,
             {.context = client.transaction == nullptr ? "toplevel" : "multi",
              .user = client.user->name(),
              .client = engine.clients().describe(client.id)});
  return "NOPERM " + denial_text(*denial, client.user->name(), spec);
}

std::string denial_in_script(ShardEngine& engine, uint64_t restricted_as, const CommandSpec& spec,
                             Args args, uint16_t shown_db) {
  if (restricted_as == 0) return {};
  const SelectedDatabase db = database_for_acl(engine, shown_db);
  const auto user = engine.users().find(restricted_as);
  const auto denial = user == nullptr ? AclDenial{} : user->denial(spec, args, db);
  if (!denial) return std::string(user->sort_denial(spec, args, db));
  const std::string name = user == nullptr ? "" : user->name();
  log_denial(engine, *denial, spec, args, {.context = "lua", .user = name, .client = {}});
  return "ERR ACL failure in script: " + denial_text(*denial, name, spec);
}

}  // namespace quorate::redis
