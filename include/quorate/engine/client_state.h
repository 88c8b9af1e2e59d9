// ClientState has the options that a connection has set, the state of its commands, and its
// counters. Its Session owns it.
//
// Thread: the connection's shard. Times: Unix ms. Source: Redis 7.2 CLIENT LIST, HELLO.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/coordinator/leadership/quorum_choice.h"
#include "quorate/engine/watch_version.h"
#include "quorate/engine/written_slots.h"

namespace quorate::redis {

class AclUser;
struct ClientTopics;
struct ClientTracking;
struct CommandSpec;
struct Transaction;

// A key with the version that WATCH has seen.
struct WatchedKey {
  uint16_t db = 0;
  std::string name;
  WatchVersion version = {};
};

// The reply to a command that CLIENT UNBLOCK has ended.
inline constexpr std::string_view kUnblocked = "UNBLOCKED client unblocked via CLIENT UNBLOCK";

// CLIENT REPLY.
enum class Replies : uint8_t { all, all_but_next, none };

// An internal client belongs to the process itself. With `sees_stored` it selects databases by
// their stored numbers; all other clients use the numbers as SWAPDB has mapped them.
enum class InternalClient : uint8_t { no, yes, sees_stored };

struct ClientState {
  uint64_t id = 0;
  uint16_t db = 0;           // the stored number (cluster/database_map.h)
  bool sees_stored = false;  // see InternalClient
  bool is_internal = false;  // It has no limits and is not counted.
  bool is_script = false;    // It runs the commands that scripts call.
  int protocol = 2;
  bool authenticated = true;
  std::shared_ptr<const AclUser> user;  // null for an internal client, which may do everything
  // This is AclUser::number() if the user is restricted or the client has yet to authenticate.
  // Otherwise it is 0, and no permission needs to be checked.
  uint64_t restricted_as = 0;
  bool no_evict = false;
  bool no_touch = false;
  Replies replies = Replies::all;
  bool encrypted = false;             // connected with TLS
  bool follows = false;               // obeys MOVING (CLIENT MAINT_NOTIFICATIONS)
  bool accepts_redirect = false;      // CLIENT CAPA
  bool reads_replicas = false;        // READONLY
  bool asking = false;                // ASKING, until the next command with a key
  coordinator::QuorumChoice quorums;  // DYN.QUORUM
  WrittenSlots written;               // for WAIT
  // Ends the current WAIT, with an error or as if it had timed out. It is null if there is none.
  std::function<void(bool as_error)> unblock;
  std::shared_ptr<Transaction> transaction;  // between MULTI and EXEC, else null
  std::vector<WatchedKey> watched;
  std::shared_ptr<ClientTopics> topics;      // its subscriptions, or null
  std::shared_ptr<ClientTracking> tracking;  // null without CLIENT TRACKING
  uint64_t origin = 0;                       // Request::origin
  bool close_after_reply = false;
  bool wants_dump_only = false;  // SYNC sends it the keys but no stream of changes.
  bool replicates = false;       // It has sent SYNC and gets the stream (psync/master).
  uint16_t listening_port = 0;   // from REPLCONF listening-port
  bool shuts_down = false;       // It has sent SHUTDOWN, and stays connected to the end.
  std::string name, library_name, library_version;
  std::string peer_address, local_address;
  uint64_t connected_ms = 0;
  bool was_known = false;                      // It has been authenticated at some time.
  uint64_t input_bytes = 0, output_bytes = 0;  // since it connected
  uint64_t last_command_ms = 0;
  uint64_t last_active_ms = 0;  // when output was last written to it
  uint64_t commands = 0;
  const CommandSpec* last_command = nullptr;
};

}  // namespace quorate::redis
