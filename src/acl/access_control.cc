#include "quorate/acl/access_control.h"

#include <array>
#include <utility>

namespace quorate::redis {
namespace {

std::string_view reason_text(AclDenial::Reason reason) {
  constexpr std::array<std::string_view, 4> kNames{"database", "command", "key", "channel"};
  return kNames.at(std::to_underlying(reason));
}

std::string denial_text(const AclDenial& denial, const std::string& user, const CommandSpec& spec) {
  if (denial.reason == AclDenial::Reason::database) return "No permissions to access database";
  if (denial.reason == AclDenial::Reason::key) return "No permissions to access a key";
  if (denial.reason == AclDenial::Reason::channel) return "No permissions to access a channel";
  return "User " + user + " has no permissions to run the '" + std::string(spec.full_name) +
         "' command";
}

}  // namespace

void AccessControl::report(AclEvent event) {
  ++env_.statistics().acl_denials[event.reason];
  all_.run_or_post(0, [event = std::move(event)](AccessControl& first) mutable {
    first.log_.add(std::move(event), first.env_.loop().clock().wall_ms(),
                   first.env_.settings().acl_log_max);
  });
}

void AccessControl::report(const AclDenial& denial, const CommandSpec& spec, Args args,
                           AclEvent event) {
  event.reason = reason_text(denial.reason);
  event.object = denial.argument == 0 ? spec.full_name : args[denial.argument];
  report(std::move(event));
}

std::string AccessControl::denial_of(const ClientState& client, const Request& request) {
  const CommandSpec& spec = *request.spec;
  const SelectedDatabase db = database_for_acl(env_, env_.databases().shown(request.db));
  const auto denial = client.user->denial(spec, request.args, db);
  if (!denial) return std::string(client.user->sort_denial(spec, request.args, db));
  report(*denial, spec, request.args,
         {.context = client.transaction == nullptr ? "toplevel" : "multi",
          .user = client.user->name(),
          .client = env_.clients().describe(client.id)});
  return "NOPERM " + denial_text(*denial, client.user->name(), spec);
}

std::string AccessControl::denial_in_script(uint64_t restricted_as, const CommandSpec& spec,
                                            Args args, uint16_t shown_db) {
  if (restricted_as == 0) return {};
  const SelectedDatabase db = database_for_acl(env_, shown_db);
  const auto user = users_.find(restricted_as);
  const auto denial = user == nullptr ? AclDenial{} : user->denial(spec, args, db);
  if (!denial) return std::string(user->sort_denial(spec, args, db));
  const std::string name = user == nullptr ? "" : user->name();
  report(*denial, spec, args, {.context = "lua", .user = name, .client = {}});
  return "ERR ACL failure in script: " + denial_text(*denial, name, spec);
}

}  // namespace quorate::redis
