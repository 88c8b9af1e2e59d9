// AclUser: who may log in, and what that user may do.
//
// A user is made from rules as ACL SETUSER takes them; text() are rules that make an equal one. It
// has a selector of its own, and may have further ones: a command may run if one of them alone
// allows it. Invariants: constant once clients use it. Thread: then any. Errors: what ACL SETUSER
// answers behind "ERR ". Source: Redis 7.0 acl.c.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/dispatch/acl/acl_selector.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/runtime/error.h"

namespace quorate::redis {

inline constexpr std::string_view kDefaultUser = "default";

class AclUser {
 public:
  // Who is new cannot log in, and may do nothing. `all_channels`: but listen to all channels.
  AclUser(std::string name, bool all_channels);

  // With an error the user is to be thrown away.
  runtime::Status apply(Args rules, const CommandTable& commands);

  const std::string& name() const { return name_; }
  // The same on all nodes; never 0.
  uint64_t number() const { return number_; }
  bool enabled() const { return enabled_; }
  bool needs_no_password() const { return no_password_; }
  const std::vector<std::string>& passwords() const { return passwords_; }  // SHA-256, in hex
  bool accepts(std::string_view password) const;

  bool may_do_all() const { return selectors_.front().allows_all(); }
  std::optional<AclDenial> denial(const CommandSpec& spec, Args args) const;
  // That a SORT looks at keys which no argument names and the user may not read; else empty.
  std::string_view sort_denial(const CommandSpec& spec, Args args) const;
  bool may_listen(std::string_view name, AclSelector::Name kind) const;

  // The first one is the user's own.
  const std::vector<AclSelector>& selectors() const { return selectors_; }
  // As ACL LIST shows them, without the name.
  std::string text() const;

 private:
  runtime::Status apply(std::string_view rule, const CommandTable& commands);
  runtime::Status add_selector(std::string_view rules, const CommandTable& commands);
  runtime::Status change_passwords(std::string_view rule);

  std::string name_;
  uint64_t number_;
  bool all_channels_;  // of what begins anew
  bool enabled_ = false, no_password_ = false;
  std::vector<std::string> passwords_;
  std::vector<AclSelector> selectors_;
};

// The rules in a text, one by one.
std::vector<std::string_view> rules_in(std::string_view text);
// The user whom text() has described.
runtime::Result<AclUser> user_of(const std::string& name, std::string_view rules,
                                 const CommandTable& commands);

}  // namespace quorate::redis
