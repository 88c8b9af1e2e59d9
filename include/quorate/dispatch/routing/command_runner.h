// CommandRunner executes a command on the shard that has its keys. The sender is a connection of
// this shard, another shard, another node or a script.
//
// Around the command's handler it refuses writes that the store cannot accept, counts and times the
// call, and afterwards notifies keyspace subscribers, tracking clients and blocked clients.
// Thread: the shard's.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/dispatch/messages/decision_effects.h"
#include "quorate/engine/command_context.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/engine/request.h"
#include "quorate/protocol/resp/output_buffer.h"
#include "quorate/runtime/async.h"

namespace quorate::redis {

class CommandTimes;
class Speculation;

class CommandRunner {
 public:
  // The runner's interface to keyspace notifications (KeyEvents), which a higher layer defines. It
  // is not called while no client listens to keys.
  class Notifier {
   public:
    virtual ~Notifier() = default;
    // Calls the handler, and publishes the events `keymiss` and `new`.
    virtual void run_observed(CommandContext& context) = 0;
    // Publishes the events for the keys that the command has changed, if there are any.
    virtual void publish_events(const Request& request) = 0;
    virtual void discard_events() = 0;
  };

  // The runner does not use `events` itself, and only hands it to the commands' handlers. REQUIRES:
  // the KeyWaits and Subscriptions of `env` are already constructed.
  CommandRunner(DispatchEnv& env, CommandTimes& times, KeyEvents& events, Notifier& notifier);

  // Sets whether commands run through Notifier::run_observed().
  void set_observed(bool on) { observed_ = on; }
  // Drops the events of changes that no command has made, such as the pieces of a large value.
  void discard_events() { notifier_.discard_events(); }

  // Runs the command at once and appends its reply to `out`, unless the command calls
  // `make_deferred` to reply later. `client` is null if the client is on another shard or node.
  // REQUIRES: the command has no keys, or ShardScheduler::ready(request.keys).
  void run(const Request& request, OutputBuffer& out, ClientState* client,
           std::function<Finish()> make_deferred);
  // Like run(), but also awaits a deferred reply. The arguments must stay valid until then.
  runtime::Async<void> run_to_end(const Request& request, OutputBuffer& out, ClientState* client);
  // These two enclose several calls of run() that are atomic together, as in a script. Blocked
  // clients, subscribers and tracking clients are then notified only at the end.
  void begin_running() { ++depth_; }
  void end_running(const Request& request);
  // Calls `work`, which runs commands of a transaction that has already been accepted. They are not
  // refused if the disk has filled up since, because that would leave the transaction half done.
  template <class Work>
  void run_accepted(const Work& work) {
    const bool was_accepted = std::exchange(is_accepted_, true);
    work();
    is_accepted_ = was_accepted;
  }
  // Returns the Speculation (an undoable run without locks) that is under way, or null.
  Speculation* speculation() const { return speculation_; }
  void set_speculation(Speculation* speculation) { speculation_ = speculation; }
  // If a forwarded script is running, this says where its reply is recorded, so that a retry after
  // a failover is deduplicated.
  const std::optional<RequestReceipt>& receipt() const { return receipt_; }
  void set_receipt(const std::optional<RequestReceipt>& receipt) { receipt_ = receipt; }

  // Reserves journal space before a request that may write, so that a full disk makes the store
  // refuse the write before it runs. A write that had run would have to wait for free space.
  void prepare_journal(const Request& request);
  // Returns true, and writes and counts the error, if the write command must not run: a key is too
  // long, the disk fails, a memory or disk limit is reached, or this region must not write the key.
  bool refuses_write(const Request& request, ReplyWriter& reply);

 private:
  void count_error(std::vector<uint64_t>& by_command, const CommandSpec& spec,
                   std::string_view text);
  void notify_listeners(const Request& request);

  DispatchEnv& env_;
  // Every command uses these, so they are not looked up each time.
  storage::ShardStore& store_;
  coordinator::KeySpace& keys_;
  CommandTimes& times_;
  KeyEvents& events_;
  KeyWaits& key_waits_;
  Subscriptions& subscriptions_;
  Notifier& notifier_;
  Speculation* speculation_ = nullptr;
  std::optional<RequestReceipt> receipt_;
  bool observed_ = false;
  bool is_accepted_ = false;  // within run_accepted()
  unsigned depth_ = 0;        // the number of nested commands that are running
};

// Returns a Finish that appends the reply to `out` and then calls `replied`.
Finish finish_into(OutputBuffer& out, int protocol, runtime::Signal::Sender replied);

}  // namespace quorate::redis
