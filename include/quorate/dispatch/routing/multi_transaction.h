// This file has the commands that a connection queues between MULTI and EXEC, and the single
// request, DYN.EXEC, into which EXEC turns them.
//
// DYN.EXEC lists all keys before its commands, so it is routed like any other command with several
// keys: to this shard, to several shards, or to the nodes that lead the keys. There the versions of
// the watched keys are checked, and the commands run in order. Thread: the connection's shard.
#pragma once

#include <list>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/dispatch/routing/request_copies.h"
#include "quorate/dispatch/routing/sort_script.h"
#include "quorate/engine/client_state.h"
#include "quorate/engine/request.h"
#include "quorate/object/key.h"

namespace quorate::redis {

class ShardEnv;

struct Transaction {
  explicit Transaction(uint16_t selected) : db(selected) {}

  RequestCopies commands;
  bool failed = false;  // a command was rejected, so EXEC will fail
  uint16_t db;          // the database that was selected at MULTI, before any queued SELECT
};

// Returns the on-disk number of the database that a SELECT names, or nothing if it is invalid.
std::optional<uint16_t> selected_database(const ShardEnv& env, const ClientState& client,
                                          std::string_view index);

// Whether a command is about all keys, the server or its clients. In a transaction it runs on the
// connection's shard, and may contact all shards and nodes before the next command begins.
bool is_about_all(const CommandSpec& spec);

// Whether a command runs a script or a function, which may use keys that it does not name.
bool runs_script(const CommandSpec& spec);

// Whether a command with keys may also publish messages, as a script and DYN.EXEC may.
inline bool may_publish(const CommandSpec& spec) {
  return spec.has(command_flag::kNoMandatoryKeys) || spec.code == CommandCode::dyn_exec;
}

// Whether a command is allowed between MULTI and EXEC. It must need no data, or else lack kNoMulti
// and be about some keys, all keys or the server. WATCH and the like are excluded.
bool may_be_queued(const CommandSpec& spec);
// Tests only whether the request is an EXEC from an internal client, such as a load. That client
// retries after -UNCERTAIN, so the first attempt must never take effect later. Unless elections
// discard uncommitted writes, the caller must therefore run it as a distributed transaction.
inline bool needs_commit_record(const Request& request) {
  return request.by_internal_client && request.client != nullptr;
}

// Builds the DYN.EXEC request, and owns its arguments and keys.
class ExecRequest {
 public:
  // The object views the client's queued commands and watched keys. `exec` is the client's EXEC.
  ExecRequest(ClientState& client, const Request& exec, const ShardEnv& env);

  const Request& request() const { return request_; }
  bool is_about_all() const { return about_all_; }
  // Whether some command also locks the keys that its query matches (CommandSpec::locks_matches).
  bool locks_matches() const { return locks_matches_; }
  bool may_write() const { return may_write_; }

 private:
  void add_number(size_t number);

  std::list<SortScript> sorts_;
  // Never grows beyond its reserved size, because args_ views it.
  std::vector<std::string> numbers_;
  std::vector<std::string_view> args_;
  std::vector<object::Key> keys_;
  Request request_;
  bool about_all_ = false;
  bool locks_matches_ = false;
  bool may_write_ = false;
};

// A parsed DYN.EXEC. It views the request.
struct ExecPlan {
  struct Watched {
    object::Key key;
    WatchVersion version;
  };
  std::vector<Watched> watched;
  std::vector<Request> commands;
  std::vector<object::Key> keys;  // of the commands

  ExecPlan() = default;
  ExecPlan(const ExecPlan&) = delete;  // the commands view its keys
  ExecPlan& operator=(const ExecPlan&) = delete;

  // Fills this plan from a DYN.EXEC. Returns false if the arguments are malformed, have a command
  // that is not allowed in a transaction, or omit a command's keys from the key list. Call it once.
  bool parse(const Request& exec, const ShardEnv& env);
};

}  // namespace quorate::redis
