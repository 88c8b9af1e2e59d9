// ConfiguredUsers decides what the users and the `requirepass` of a node's configuration mean for
// its cluster, which stores its own users (docs/operating/users.md).
//
// A value takes effect if an operator has just configured it, so that a rolling restart revokes
// credentials, and a rollback restores them. A node with an outdated file must not bring them back.
// Two kinds of cluster settings tell these cases apart, and both have only digests:
//
// - The cluster remembers each set of users and each password that it has seen. A value that is new
//   to the cluster takes effect.
// - Each member has a record of the values with which it has started, and of those that commands
//   have since put into its files. If the node has a record, a value that is not in it takes
//   effect.
//
// The record is a cluster setting and not a file, so that it changes together with the users, and
// so that an old copy of the node's directory does not look like a rollback.
//
// Thread: the control thread, except for stats().
#pragma once

#include <atomic>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/shared_texts.h"
#include "quorate/config/config.h"
#include "quorate/engine/server_control.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/runtime/error.h"

namespace quorate::server {

class ConfiguredUsers {
 public:
  // REQUIRES: the table outlives it.
  explicit ConfiguredUsers(const redis::CommandTable& commands) : commands_(commands) {}

  // Takes the lines of the `aclfile`, or of the directives `user`. An error changes nothing.
  runtime::Status read(std::string_view lines, const Config& config);
  const cluster::SharedTexts& users() const { return users_; }
  // Notes that the node starts with this password and with the users that were read.
  void start(const object::NodeId& self, std::string_view requirepass);
  // Notes that CONFIG REWRITE has written this password to the configuration file.
  void note_saved_password(std::string_view requirepass) { saved_password_ = requirepass; }

  // Returns the settings that remove the marks of those imported users that are now in a file.
  std::vector<cluster::Setting> ended_imports(const cluster::MemberList& members) const;
  // Returns the settings by which the cluster remembers these users and the password, if it lacks
  // any. REQUIRES: reconcile() has been called.
  std::vector<cluster::Setting> records(const cluster::MemberList& members,
                                        std::string_view requirepass) const;
  // Returns those settings, and the changes of the cluster's users that the configuration calls
  // for. It makes none unless `may_override`. It logs what it changes and what differs.
  std::vector<cluster::Setting> reconcile(const cluster::MemberList& members,
                                          std::string_view requirepass, bool may_override);

  // Returns which values reconcile() has not applied. review() clears a value's state once it
  // agrees with the cluster's users.
  redis::CredentialStats stats() const { return {password_state_, users_state_}; }
  void review(const cluster::SharedTexts& stored, std::string_view requirepass);

 private:
  using State = redis::CredentialStats::State;

  // The digests of the values in the node's files, as they appear in its record.
  std::string users_digest() const;
  std::string password_digest(std::string_view requirepass) const;
  std::string saved_digests() const;

  cluster::SharedTexts differing_users(const cluster::SharedTexts& stored) const;
  bool accepts_password(const cluster::SharedTexts& stored, std::string_view requirepass) const;
  cluster::SharedTexts user_changes(const cluster::SharedTexts& stored, bool takes_effect,
                                    bool has_record);
  cluster::SharedTexts password_change(const cluster::SharedTexts& stored,
                                       std::string_view requirepass, bool takes_effect);

  const redis::CommandTable& commands_;
  cluster::SharedTexts users_;
  std::string source_;  // the file, for the log
  std::string saved_password_;
  std::string record_name_;
  std::string digests_at_start_;
  std::string kept_record_;  // the part of the record that stays until the next start
  bool has_started_without_credentials_ = false;
  std::atomic<State> password_state_ = State::in_force, users_state_ = State::in_force;
};

}  // namespace quorate::server
