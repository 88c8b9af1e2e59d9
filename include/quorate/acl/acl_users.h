// AclUsers is a shard's table of ACL users, and assigns users to its clients.
//
// The users are a cluster-wide setting (cluster/shared_texts.h). Every cluster view carries them,
// so a shard has them before it serves its first client. Requests of a user with all permissions
// skip the ACL check (ClientState::restricted_as).
//
// Thread: the shard's. Source: Redis 7.0 acl.c.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "quorate/acl/acl_user.h"
#include "quorate/cluster/shared_texts.h"
#include "quorate/engine/client_state.h"
#include "quorate/engine/request.h"
#include "quorate/protocol/table/command_table.h"

namespace quorate::redis {

class ShardEnv;

class AclUsers {
 public:
  using ByName = std::map<std::string, std::shared_ptr<const AclUser>, std::less<>>;

  explicit AclUsers(const CommandTable& commands) : commands_(commands) {}

  // Replaces the users with `texts`. If they have no rules for the default user, it gets all
  // permissions and `password`, the value of requirepass. Returns false if nothing has changed.
  bool take(std::shared_ptr<const cluster::SharedTexts> texts, const std::string& password);
  const ByName& all() const { return users_; }
  // These return null if there is no such user.
  std::shared_ptr<const AclUser> find(std::string_view name) const;
  std::shared_ptr<const AclUser> find(uint64_t number) const;
  const std::shared_ptr<const AclUser>& default_user() const { return default_; }

  // Assigns the default user to a client that has not authenticated yet.
  void begin(ClientState& client) const;
  // Marks the client as authenticated as `user`.
  void log_in(ClientState& client, std::shared_ptr<const AclUser> user) const;
  // Points the client at a new version of its user, after the rules have changed.
  void follow(ClientState& client, std::shared_ptr<const AclUser> user) const;

 private:
  void add(const std::string& name, const std::string& rules, const ByName& known);

  const CommandTable& commands_;
  std::shared_ptr<const cluster::SharedTexts> texts_;  // null until users have been set
  std::string password_;
  ByName users_;
  boost::unordered_flat_map<uint64_t, std::shared_ptr<const AclUser>> by_number_;
  std::shared_ptr<const AclUser> default_;
};

// `shown` is the number that clients see.
SelectedDatabase database_for_acl(const ShardEnv& env, uint16_t shown);

}  // namespace quorate::redis
