// BlockingPop runs a command that pops from the first of its keys that has an element, and may wait
// for one: BLPOP, LMPOP, BZPOPMIN, BLMOVE, XREAD and their relatives.
//
// The command's handler replies null if the key has nothing. Then the next key is tried. When all
// have been tried, a blocking command is *parked*: it is sent to the shard that owns its keys,
// which runs it when one is filled (pop_parking.h). If the keys have several owners, or are on this
// shard of a lone node, the pop instead registers a wait for each key, and tries a key again when
// it is filled. Only one key is tried at a time, so that two never both give an element. In a
// cluster the first attempt covers all keys if they have the same leader.
//
// Reading does not empty a stream, so all streams are tried together, or one after the other if
// they share MAXCOUNT or MAXSIZE. The wait for a stream is registered before the stream is read.
// For the id `$`, the id of the last entry is fetched first.
//
// The pop keeps its connection alive until it ends or is dropped. Any method that reports an event
// to the pop may end it, which destroys the object. Thread: the connection's shard.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/dispatch/listeners/key_waits.h"
#include "quorate/dispatch/routing/destination.h"
#include "quorate/dispatch/routing/request_copies.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/engine/sharded.h"
#include "quorate/runtime/async.h"
#include "quorate/session/connection/client_pause.h"
#include "quorate/session/routing/request_router.h"

#include "session/blocking/pop_parking.h"

namespace quorate::redis {

class AccessControl;
class KeyMover;

class BlockingPop {
 public:
  struct Parts {
    Connection& connection;
    RequestRouter& router;
    const ClientPause& pause;
    AccessControl& access;
    KeyMover& key_mover;
    Sharded<PopParking> parking;
    BlockingPop*& current;  // It points to the connection's pop for as long as that lasts.
  };

  // Runs the request at once if it can, and otherwise blocks the connection with a BlockingPop.
  static Dispatch dispatch(const Parts& parts, const Request& request);

  // `tried` says that all keys have just been found empty.
  BlockingPop(const Parts& parts, const Request& request, bool tried);
  ~BlockingPop();
  BlockingPop(const BlockingPop&) = delete;
  BlockingPop& operator=(const BlockingPop&) = delete;
  runtime::Async<void> run();

  // Whether all keys were found empty at least once.
  bool has_waited() const { return has_waited_; }
  // Whether an attempt to pop is in flight.
  bool is_trying() const { return state_ == State::trying; }
  // Tries the keys that were filled during a CLIENT PAUSE.
  void end_pause() {
    if (state_ == State::waiting) wake();
  }
  // Moves each wait that the pop has on this node to its key's new owner, if there is one. A wait
  // on another node is left alone: that node ends it when it stops leading the key.
  void reroute();
  // Applies SWAPDB: the names now mean other keys, so all are tried again.
  void swap_databases(const DatabaseMove& move);
  // If a colocation rule moves one of the keys to another slot, the pop stops waiting in the old
  // slots and continues in the new ones.
  void leave_moving_keys();
  bool is_leaving_keys() const { return is_leaving_keys_; }
  // Fails the command if its user may no longer run it.
  void check_permissions();
  // Ends the command with this error reply, unless an attempt in flight still returns an element.
  void fail(std::string reply);
  // Stops waiting. An attempt that is in flight may still return an element.
  void time_out();
  // Does what CLIENT UNBLOCK asks for.
  void unblock(bool as_error);
  // Ends the pop without a reply, and releases the connection.
  void drop();

 private:
  enum class State : uint8_t { trying, waiting, parked, ended };
  struct KeyState {
    bool due = false;    // the key is to be tried
    bool woken = false;  // it has waited before
    std::optional<Destination> waits_at;
    std::string from;  // for a stream: the id that replaces the one in the request
  };
  using KeyIndexList = std::vector<size_t>;

  const Request& request() const { return copies_.request(0); }
  const CommandSpec& spec() const { return *request().spec; }
  const object::Key& key(size_t i) const { return request().keys[i]; }
  uint64_t id() const { return connection_.client().id; }
  bool reads_streams() const;
  bool is_paused() const;

  runtime::Async<std::string> pop_or_wait();
  runtime::Async<void> follow_moving_keys();
  runtime::Async<std::string> check_groups();
  runtime::Async<std::string> try_due_keys();
  bool can_park() const;
  runtime::Async<std::string> park();
  void start_parking(const Destination& at, runtime::Channel<PopParking::Result>::Sender ended);
  void stop_parking(PopRequest how);
  bool can_try_all_at_once() const;
  void start_timer();
  std::string reply_to_timeout();
  void wake();
  bool has_nothing(size_t i, std::string_view reply);
  void on_filled(size_t i);
  KeyWaits::WakeResult deferred_result() const;
  KeyWaits::WakeResult pop_here(size_t i);
  Destination owner_of(size_t i) const;
  void wait_for(size_t i);
  void wait_elsewhere(size_t i, const Destination& at);
  void on_remote_wait_ended(size_t i, bool has_element);
  static void wake_next(DispatchEnv& origin, const Destination& at, const object::Key& key);
  void pass_on(size_t i);
  void stop_waiting(size_t i);
  void end_waits();

  const Parts parts_;
  Connection& connection_;  // kept alive by finish_
  DispatchEnv& env_;
  RequestCopies copies_;
  Finish finish_;  // null when the pop has ended
  State state_ = State::trying;
  runtime::Signal woken_;  // resumes pop_or_wait() in State::waiting
  uint64_t since_ms_ = 0;
  const uint64_t invalidations_before_;
  std::optional<uint64_t> timeout_ms_;  // nothing: it does not wait; 0: it waits for ever
  bool may_wait_ = false;               // timeout_ms_ had a value at the start
  const bool is_uncounted_;             // Its first attempt was taken out of the statistics.
  std::vector<KeyState> keys_;
  bool parks_ = false;  // It registers no waits of its own.
  struct {
    unsigned shard = 0;
    uint64_t id = 0;
  } parked_;  // in State::parked
  bool has_waited_ = false, is_leaving_keys_ = false;
  // The reply that fail() or pop_here() has set. It is not used if an attempt in flight returns an
  // element. It is an empty string if the reply has exceeded the client's output limit.
  std::optional<std::string> reply_;
  std::unique_ptr<runtime::Timer> timer_;
};

}  // namespace quorate::redis
