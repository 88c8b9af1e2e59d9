// These functions handle ACL users in text form: a name and its rules. Nodes exchange users in this
// form (cluster/shared_texts.h), and an aclfile has one such line per user:
//
//   user alice on #5e88… ~cached:* resetchannels -@all +get
//
// Thread: any; the functions are pure. Source: Redis 7.0 acl.c.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/cluster/shared_texts.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/runtime/error.h"

namespace quorate::redis {

// Parses the content of an aclfile. Passwords in the result are hashed. `file` is the name used in
// error messages, and `all_channels` is the value of acl-pubsub-default.
runtime::Result<cluster::SharedTexts> read_users(std::string_view lines, const std::string& file,
                                                 bool all_channels, const CommandTable& commands);
std::string user_lines(const cluster::SharedTexts& users);

// Whether the other members can parse rules about databases, which an older one would not.
bool can_share_database_rules(const cluster::ClusterView& view);
// Returns an error that names the first user with such a rule, if there is one.
runtime::Status refuse_database_rules(const cluster::SharedTexts& users);

std::string password_digest(std::string_view password);  // SHA-256, in hex
// Returns the rules of the default user when only requirepass configures it.
std::string default_rules(std::string_view password);
// Returns `rules` with `password` as the only password, or with nopass if it is empty.
std::string rules_with_password(const std::string& rules, std::string_view password,
                                const CommandTable& commands);

// Returns the digests of the passwords that grant all commands, databases and keys: first the
// default user's, and of each user the newest first. If the default user has those rights without a
// password, the result is one empty string.
std::vector<std::string> full_passwords(const cluster::SharedTexts& users,
                                        std::string_view requirepass);
// Returns the passwords that the content of an aclfile has in plain text.
std::vector<std::string> plain_passwords(std::string_view lines);

}  // namespace quorate::redis
