// AclUser is one ACL user: its passwords and its permissions.
//
// It is built from rules in the syntax of ACL SETUSER, and text() returns rules that rebuild it. A
// user has a root selector and may have more. A command may run if any single selector allows it.
// An error is the text of ACL SETUSER's reply after "ERR ".
//
// A user is immutable once clients use it, and any thread may then read it.
// Source: Redis 7.0 acl.c.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/acl/acl_selector.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/runtime/error.h"

namespace quorate::redis {

inline constexpr std::string_view kDefaultUser = "default";

class AclUser {
 public:
  // A new user is disabled and has no permissions, except for all channels if `all_channels`.
  AclUser(std::string name, bool all_channels);

  // Applies the rules in order. After an error the user is partly changed and must be discarded.
  runtime::Status apply(Args rules, const CommandTable& commands);

  const std::string& name() const { return name_; }
  // Returns a hash of the name, which is the same on all nodes and never 0.
  uint64_t number() const { return number_; }
  bool enabled() const { return enabled_; }
  bool needs_no_password() const { return no_password_; }
  const std::vector<std::string>& passwords() const { return passwords_; }  // SHA-256, in hex
  bool accepts(std::string_view password) const;

  bool may_do_all() const { return selectors_.front().allows_all(); }
  std::optional<AclDenial> denial(const CommandSpec& spec, Args args, SelectedDatabase db) const;
  // Returns the error for a SORT whose BY or GET could read keys that the user may not read.
  // Returns an empty string for any other request.
  std::string_view sort_denial(const CommandSpec& spec, Args args, SelectedDatabase db) const;
  bool may_listen(std::string_view name, AclSelector::Name kind) const;
  // Whether a subscriber gets a message. It gets keyspace events only of its own databases, because
  // one pattern can match those of all.
  bool may_receive(std::string_view channel) const;
  // Whether some selector may use all of that many databases.
  bool may_use_all_databases(unsigned count) const;
  bool has_database_rules() const;

  // The first selector is the root selector.
  const std::vector<AclSelector>& selectors() const { return selectors_; }
  // Returns the rules as ACL LIST shows them, without the name.
  std::string text() const;

 private:
  runtime::Status apply(std::string_view rule, const CommandTable& commands);
  runtime::Status add_selector(std::string_view rules, const CommandTable& commands);
  runtime::Status change_passwords(std::string_view rule);

  std::string name_;
  uint64_t number_;
  bool all_channels_;  // the default for new selectors and for `reset`
  bool enabled_ = false, no_password_ = false;
  std::vector<std::string> passwords_;
  std::vector<AclSelector> selectors_;
};

// Splits a text into rules at whitespace.
std::vector<std::string_view> rules_in(std::string_view text);
// Rebuilds a user from the result of text().
runtime::Result<AclUser> user_of(const std::string& name, std::string_view rules,
                                 const CommandTable& commands);

}  // namespace quorate::redis
