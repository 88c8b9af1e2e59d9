// AccessControl checks requests against the rules of their users, and records denials for ACL LOG.
//
// Thread: the shard's.
#pragma once

#include <cstdint>
#include <string>

#include "quorate/acl/acl_log.h"
#include "quorate/acl/acl_users.h"
#include "quorate/engine/sharded.h"

namespace quorate::redis {

class AccessControl {
 public:
  AccessControl(ShardEnv& env, const AclUsers& users, Sharded<AccessControl> all)
      : env_(env), users_(users), all_(all) {}

  const AclUsers& users() const { return users_; }
  // Only the log of shard 0 has entries.
  AclLog& log() { return log_; }
  // Adds an event to the log of shard 0.
  void report(AclEvent event);

  // Returns the error reply if the client may not run the request, and adds the denial to ACL LOG
  // (except for SORT's BY and GET). Returns an empty string if the request is allowed.
  std::string denial_of(const ClientState& client, const Request& request);
  // Like denial_of(), for a command that a script calls. `restricted_as` identifies the script's
  // user, and `shown_db` is the database that the script has selected.
  std::string denial_in_script(uint64_t restricted_as, const CommandSpec& spec, Args args,
                               uint16_t shown_db);

 private:
  void report(const AclDenial& denial, const CommandSpec& spec, Args args, AclEvent event);

  ShardEnv& env_;
  const AclUsers& users_;
  const Sharded<AccessControl> all_;
  AclLog log_;
};

}  // namespace quorate::redis
