// ClientState: what a connection has told the server about itself, and what the server counts of
// it.
//
// Thread: the shard the connection lives on. Times: Unix ms. Source: Redis 7.2 CLIENT LIST, HELLO.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/coordinator/leadership/quorum_choice.h"
#include "quorate/dispatch/engine/written_slots.h"

namespace quorate::redis {

class AclUser;
struct ClientTopics;
struct ClientTracking;
struct Transaction;

// What WATCH has seen of a key.
struct WatchedKey {
  // Instead of a version, once SWAPDB has put another database in the place of the key's.
  static constexpr uint64_t kAbsent = 0;    // the key did not exist: it still must not
  static constexpr uint64_t kReplaced = 1;  // it did: EXEC is refused

  uint16_t db = 0;
  std::string name;
  uint64_t version = 0;  // coordinator::KeySpace::version()
};

// The reply to a command that CLIENT UNBLOCK has ended.
inline constexpr std::string_view kUnblocked = "UNBLOCKED client unblocked via CLIENT UNBLOCK";

// CLIENT REPLY.
enum class Replies : uint8_t { all, all_but_next, none };

// Whether a client belongs to the process itself, and selects databases as they are stored. Others
// see them as SWAPDB has them.
enum class InternalClient : uint8_t { no, yes, sees_stored };

struct ClientState {
  uint64_t id = 0;
  uint16_t db = 0;           // selected, as it is stored (cluster/database_map.h)
  bool sees_stored = false;  // and selects so
  bool is_internal = false;  // a client of the process itself: no limit holds, nothing is counted
  int protocol = 2;
  bool authenticated = true;
  std::shared_ptr<const AclUser> user;  // null: the process itself, which may do everything
  // AclUser::number() of a user that may not do everything, or of a client that has yet to
  // authenticate; else 0, and no permission needs to be looked at.
  uint64_t restricted_as = 0;
  bool no_evict = false;
  bool no_touch = false;
  Replies replies = Replies::all;
  bool encrypted = false;             // came by TLS
  bool follows = false;               // goes where MOVING says (CLIENT MAINT_NOTIFICATIONS)
  bool reads_replicas = false;        // READONLY
  bool asking = false;                // ASKING, until the next command with a key
  coordinator::QuorumChoice quorums;  // DYN.QUORUM
  WrittenSlots written;               // for WAIT
  // Ends the WAIT that is under way, with an error or as if its time were over; else null.
  std::function<void(bool as_error)> unblock;
  std::shared_ptr<Transaction> transaction;  // between MULTI and EXEC, else null
  std::vector<WatchedKey> watched;
  std::shared_ptr<ClientTopics> topics;      // that it has subscribed to, or null
  std::shared_ptr<ClientTracking> tracking;  // what it tracks, or null
  uint64_t origin = 0;                       // Request::origin
  bool close_after_reply = false;
  bool wants_dump_only = false;  // SYNC is to send it all keys, and nothing behind them
  bool replicates = false;       // it has sent SYNC, and gets the stream (redis/outgoing)
  uint16_t listening_port = 0;   // as it has said for that
  bool shuts_down = false;       // it has asked for it, and is told by the end of its connection
  std::string name, library_name, library_version;
  std::string peer_address, local_address;
  uint64_t connected_ms = 0;
  bool was_known = false;  // authenticated, once
  uint64_t last_command_ms = 0;
  uint64_t last_active_ms = 0;  // when it took a part of a reply
  uint64_t commands = 0;
  const char* last_command = "NULL";  // full name of a CommandSpec
};

}  // namespace quorate::redis
