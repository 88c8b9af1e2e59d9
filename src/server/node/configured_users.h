// ConfiguredUsers decides what the users and the `requirepass` of a node's configuration mean for
// its cluster, which stores its own users (docs/operating/users.md).
//
// The cluster remembers a digest of each set of users and each password that it has seen in a
// configuration. A new one takes effect, so that a rolling restart revokes credentials. A known one
// changes nothing, so that a node with an outdated file does not bring them back.
//
// Thread: the control thread.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/shared_texts.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/runtime/error.h"
#include "quorate/server/config/config.h"

namespace quorate::server {

class ConfiguredUsers {
 public:
  // REQUIRES: the table outlives it.
  explicit ConfiguredUsers(const redis::CommandTable& commands) : commands_(commands) {}

  // Takes the lines of the `aclfile`, or of the directives `user`. An error changes nothing.
  runtime::Status read(std::string_view lines, const Config& config);
  const cluster::SharedTexts& users() const { return users_; }

  // Returns the settings by which the cluster remembers these users and the password, if it lacks
  // any.
  std::vector<cluster::Setting> records(const cluster::MemberList& members,
                                        std::string_view requirepass) const;
  // Returns those settings, and the changes of the cluster's users that the configuration calls
  // for. It makes none unless `may_override`. It logs what it changes and what differs.
  std::vector<cluster::Setting> reconcile(const cluster::MemberList& members,
                                          std::string_view requirepass, bool may_override) const;

 private:
  cluster::SharedTexts user_changes(const cluster::SharedTexts& stored, bool is_new) const;
  cluster::SharedTexts password_change(const cluster::SharedTexts& stored,
                                       std::string_view requirepass, bool is_new) const;

  const redis::CommandTable& commands_;
  cluster::SharedTexts users_;
  std::string source_;  // the file, for the log
};

}  // namespace quorate::server
