// AclUsers: the users that a shard knows, and what its clients may do as them.
//
// They are settings of the cluster (cluster/shared_texts.h): every view of the cluster brings them,
// so a shard has them before its first client. A client of a user who may do everything is not
// looked at again (ClientState::restricted_as). Thread: the shard's. Source: Redis 7.0 acl.c.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "quorate/cluster/shared_texts.h"
#include "quorate/dispatch/acl/acl_user.h"
#include "quorate/dispatch/engine/client_state.h"
#include "quorate/dispatch/engine/request.h"
#include "quorate/protocol/table/command_table.h"

namespace quorate::redis {

class ShardEngine;

class AclUsers {
 public:
  using ByName = std::map<std::string, std::shared_ptr<const AclUser>, std::less<>>;

  explicit AclUsers(const CommandTable& commands) : commands_(commands) {}

  // From now on there are these. Without rules of his own the default user may do everything, with
  // the password of requirepass. False: nothing has changed.
  bool take(std::shared_ptr<const cluster::SharedTexts> texts, const std::string& password);
  const ByName& all() const { return users_; }
  // Null if there is none.
  std::shared_ptr<const AclUser> find(std::string_view name) const;
  std::shared_ptr<const AclUser> find(uint64_t number) const;
  const std::shared_ptr<const AclUser>& default_user() const { return default_; }

  // A client who has said nothing of himself yet.
  void begin(ClientState& client) const;
  // The client has shown that he is that user.
  void log_in(ClientState& client, std::shared_ptr<const AclUser> user) const;
  // The same user with other rules.
  void follow(ClientState& client, std::shared_ptr<const AclUser> user) const;

 private:
  void add(const std::string& name, const std::string& rules, const ByName& known);

  const CommandTable& commands_;
  std::shared_ptr<const cluster::SharedTexts> taken_;  // null: none yet
  std::string password_;
  ByName users_;
  boost::unordered_flat_map<uint64_t, std::shared_ptr<const AclUser>> by_number_;
  std::shared_ptr<const AclUser> default_;
};

// What a client is told who may not run a request; empty: it may. Such a denial is logged.
std::string denial_of(ShardEngine& engine, const ClientState& client, const Request& request);
// The same of a command that a script calls, for the user who has called the script.
std::string_view denial_in_script(ShardEngine& engine, uint64_t restricted_as,
                                  const CommandSpec& spec, Args args);

}  // namespace quorate::redis
