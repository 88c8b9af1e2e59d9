// LockedCommands runs a command, or the commands of a MULTI/EXEC, for a transaction or a script
// that has locked their keys. The caller commits and unlocks.
//
// The commands run in order, each on the shard that owns its keys. If several shards own them, the
// command is split into one request per key (SplitRequest), or one shard runs it with copies of the
// other keys (RemoteKeys). RENAME, MOVE and COPY transfer a large value in chunks, and do not block
// the clients of other keys meanwhile.
//
// Thread: the origin, which is the shard where the transaction began.
#pragma once

#include <cstddef>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/dispatch/transactions/pending_replies.h"
#include "quorate/dispatch/transactions/transaction_driver.h"
#include "quorate/engine/database_move.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/engine/remote_keys.h"
#include "quorate/runtime/async.h"

namespace quorate::redis {

struct LinkStep;

class LockedCommands {
 public:
  // With `any_keys` the commands are allowed to use keys that they do not name.
  LockedCommands(DispatchEnv& origin, TransactionDriver& driver, bool any_keys)
      : origin_(origin), driver_(driver), any_keys_(any_keys) {}

  // Runs the command or the MULTI/EXEC, and returns its reply. REQUIRES: it is called once, and the
  // request stays valid until it ends.
  runtime::Async<std::string> run(const Request& request);

 private:
  using Reply = runtime::Async<std::string>;

  runtime::Async<bool> are_watched_keys_unchanged(const Request& exec);
  runtime::Async<void> run_in_order(PendingReplies& replies);
  Reply run_at_origin(Request& command);
  runtime::Async<bool> show_changes_to(const Request& command);
  std::span<const Request> commands_after(const Request& command) const;
  bool is_last_use_of_target(const Request& command) const;
  void apply_client_options(const Request& command);
  void apply_swapdb(const DatabaseMove& move);
  Reply pop_from_first_key(const Request& command);
  runtime::Async<void> run_with_remote_keys(size_t index, PendingReplies& replies);
  runtime::Async<void> transfer_with_links(size_t index, PendingReplies& replies);
  Reply run_steps(const Request& command);
  runtime::Async<runtime::Status> move_keys_of(const std::vector<LinkStep>& steps, uint16_t db);
  runtime::Async<void> fetch(const Request& command, RemoteKeys& remote_keys);
  Reply run_follow_ups(const Request& command, const RemoteKeys& remote_keys, std::string reply);

  DispatchEnv& origin_;
  TransactionDriver& driver_;
  const std::shared_ptr<TransactionCoordinator>& transaction_ = driver_.two_phase();
  const bool any_keys_;
  ExecPlan plan_;  // the parsed MULTI/EXEC, if the request is one
  bool is_exec_ = false;
  std::vector<Request> commands_;
};

}  // namespace quorate::redis
