// Users as text: name and rules, as the nodes of a cluster tell each other of them
// (cluster/shared_texts.h), and as an aclfile has them, a line each:
//
//   user alice on #5e88… ~cached:* resetchannels -@all +get
//
// Thread: pure functions. Source: Redis 7.0 acl.c.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "quorate/cluster/shared_texts.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/runtime/error.h"

namespace quorate::redis {

// The users of a file. Passwords are hashed. `file` stands in errors. `all_channels`:
// acl-pubsub-default.
runtime::Result<cluster::SharedTexts> read_users(std::string_view lines, const std::string& file,
                                                 bool all_channels, const CommandTable& commands);
std::string user_lines(const cluster::SharedTexts& users);

std::string password_digest(std::string_view password);  // SHA-256, in hex
// Of the default user as long as requirepass alone speaks of him.
std::string default_rules(std::string_view password);
// The same user with this password alone; empty: with any.
std::string rules_with_password(const std::string& rules, std::string_view password,
                                const CommandTable& commands);

// The digest of a password with which clients may do everything: the default user's, or else that
// of the first such user. Empty if they need none, nothing if there is none.
std::optional<std::string> full_password(const cluster::SharedTexts& users,
                                         std::string_view requirepass);

}  // namespace quorate::redis
