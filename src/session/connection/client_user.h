// The access decisions about a connection that are made outside of any command.
//
// Thread: the shard's.
#pragma once

#include <string>

#include "quorate/engine/client_state.h"
#include "quorate/protocol/resp/output_buffer.h"

namespace quorate::redis {

class AccessControl;
class ShardEnv;
struct Request;

// Logs the client in as the user that its TLS certificate names; an empty name does nothing. If
// there is no such enabled user, that goes to the ACL log and the client is not logged in.
void log_in_by_certificate(ShardEnv& env, AccessControl& access, ClientState& client,
                           const std::string& name);

// Returns whether the user may still subscribe to all these topics.
bool may_keep_topics(const AclUser& user, const ClientTopics& topics);
// Whether the client is sent the changes of every database: by SYNC, MONITOR or tracking with
// BCAST.
bool watches_all_databases(const ClientState& client);

// Returns whether the request must wait while this node fetches the cluster's current ACL users,
// functions and indexes (DefinitionRefresh). Commands such as PING and INFO need not wait.
bool needs_definitions(const Request& request, const ClientState& client);

// Returns whether the request may run. If not, the error is written to `out`, or the connection is
// marked to be closed because the request is a line of HTTP.
bool passes_checks(ShardEnv& env, AccessControl& access, ClientState& client,
                   const Request& request, OutputBuffer& out);

}  // namespace quorate::redis
