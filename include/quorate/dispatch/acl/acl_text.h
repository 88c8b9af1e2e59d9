// These functions handle ACL users in text form: a name and its rules. Nodes exchange users in this
// form (cluster/shared_texts.h), and an aclfile has one such line per user:
//
//   user alice on #5e88… ~cached:* resetchannels -@all +get
//
// Thread: any; the functions are pure. Source: Redis 7.0 acl.c.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "quorate/cluster/shared_texts.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/runtime/error.h"

namespace quorate::redis {

// Parses the content of an aclfile. Passwords in the result are hashed. `file` is the name used in
// error messages, and `all_channels` is the value of acl-pubsub-default.
runtime::Result<cluster::SharedTexts> read_users(std::string_view lines, const std::string& file,
                                                 bool all_channels, const CommandTable& commands);
std::string user_lines(const cluster::SharedTexts& users);

std::string password_digest(std::string_view password);  // SHA-256, in hex
// Returns the rules of the default user when only requirepass configures it.
std::string default_rules(std::string_view password);
// Returns `rules` with `password` as the only password, or with nopass if it is empty.
std::string rules_with_password(const std::string& rules, std::string_view password,
                                const CommandTable& commands);

// Returns the digest of a password that grants all commands and keys: the default user's, or else
// that of the first user with such rights. The string is empty if the default user has those rights
// without a password. Returns nullopt if there is no such password.
std::optional<std::string> full_password(const cluster::SharedTexts& users,
                                         std::string_view requirepass);

}  // namespace quorate::redis
