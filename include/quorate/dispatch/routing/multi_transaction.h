// What a connection gathers between MULTI and EXEC, and the one request that EXEC makes of it.
//
// That request, DYN.EXEC, names every key first, so that it is brought together with its keys like
// any other command over several keys: on this shard, over shards, or on the node that coordinates
// them. There its function compares the watched keys and runs the commands one after the other.
// Thread: the connection's shard.
#pragma once

#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/dispatch/engine/client_state.h"
#include "quorate/dispatch/engine/request.h"
#include "quorate/dispatch/routing/request_copies.h"
#include "quorate/dispatch/routing/sort_script.h"
#include "quorate/object/key.h"

namespace quorate::redis {

class ShardEngine;

struct Transaction {
  explicit Transaction(uint16_t selected) : db(selected) {}

  RequestCopies commands;
  bool failed = false;  // a command was refused: EXEC will be
  uint16_t db;          // that is selected until EXEC; the client's is that of the next command
};

// What the client's SELECT selects, as it is stored; nothing if that is no database.
std::optional<uint16_t> selected_database(const ShardEngine& engine, const ClientState& client,
                                          std::string_view index);

// Whether a command is about all keys, the server or its clients. In a transaction it runs where
// the connection is, and may ask all shards and nodes before the next command begins.
bool is_about_all(const CommandSpec& spec);

// Whether a command runs a script or a function, which may use keys that it does not name.
bool runs_script(const CommandSpec& spec);

// Whether a command may be part of a transaction: it names all keys that it uses, answers without
// any data, or is about the server or all keys.
bool may_be_queued(const CommandSpec& spec);

// DYN.EXEC with its arguments and keys.
class ExecRequest {
 public:
  // Views the client's transaction and watched keys. `exec`: what the client sent.
  ExecRequest(ClientState& client, const Request& exec, const ShardEngine& engine);

  const Request& request() const { return request_; }
  // Whether a command asks all shards.
  bool is_about_all() const { return about_all_; }
  bool runs_script() const { return runs_script_; }
  // Whether a command may change keys.
  bool may_write() const { return may_write_; }

 private:
  void add_number(size_t number);

  std::deque<SortScript> sorts_;
  std::vector<std::string> numbers_;  // never grows beyond what it reserved
  std::vector<std::string_view> args_;
  std::vector<object::Key> keys_;
  Request request_;
  bool about_all_ = false;
  bool runs_script_ = false;
  bool may_write_ = false;
};

// What a DYN.EXEC is to do. Views the request.
struct ExecPlan {
  struct Watched {
    object::Key key;
    uint64_t version = 0;
  };
  std::vector<Watched> watched;
  std::vector<Request> commands;
  std::vector<object::Key> keys;  // of the commands

  ExecPlan() = default;
  ExecPlan(const ExecPlan&) = delete;  // the commands view its keys
  ExecPlan& operator=(const ExecPlan&) = delete;

  // False if the arguments are malformed, name a command that a transaction may not have, or do not
  // name its keys first. To be called once.
  bool parse(const Request& exec, const ShardEngine& engine);
};

// What DYN.VERSION answers.
std::string version_reply(uint64_t version);
// Whether a key with this version is as WATCH has seen it.
bool is_unchanged(uint64_t version, uint64_t watched);
bool is_unchanged(std::string_view version_reply, uint64_t watched);

}  // namespace quorate::redis
