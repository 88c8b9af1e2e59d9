// BlockingPop runs a command that pops from the first of its keys that has an element, and may wait
// for one: BLPOP, LMPOP, BZPOPMIN, BLMOVE, XREAD and their relatives.
//
// The command's handler replies null if the key has nothing. Then the next key is tried. When all
// have been tried, a blocking command registers a wait at the owner of each key, and tries a key
// again when it is filled. Only one key is tried at a time, so that two never both give an element.
// In a cluster the first attempt covers all keys if they have the same coordinator.
//
// Reading does not empty a stream, so all streams are tried together. The wait for a stream is
// registered before the stream is read. For the id `$`, the id of the last entry is fetched first.
//
// Ownership: the pop and its session own each other until the pop ends or is dropped.
// Thread: the session's shard.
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
#include "quorate/dispatch/session/session.h"

namespace quorate::redis {

class BlockingPop : public std::enable_shared_from_this<BlockingPop> {
 public:
  // Runs the request at once if it can, and otherwise blocks the session with a BlockingPop.
  static Dispatch run(Session& session, const Request& request);

  BlockingPop(Session& session, const Request& request);

  // Whether all keys were found empty at least once.
  bool has_waited() const { return has_waited_; }
  // Whether an attempt to pop is in flight.
  bool is_trying() const { return trying_; }
  // Tries the keys that were filled during a CLIENT PAUSE.
  void end_pause();
  // Moves the waits on this node to the current owners of the keys. Other nodes end a wait by
  // themselves when they lose the key.
  void reroute();
  // Applies SWAPDB: the names now mean other keys, so all are tried again.
  void swap_databases(const DatabaseMove& move);
  // Fails the command if its user may no longer run it.
  void check_permissions();
  // Ends the command with that error reply, as soon as it is certain that it has popped nothing.
  void fail(std::string_view reply);
  // Stops waiting. An attempt that is in flight may still return an element.
  void time_out();
  // Ends the pop without a reply, and releases the session.
  void drop();

 private:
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
  uint64_t id() const { return session_.client().id; }
  bool reads_streams() const;
  bool is_paused() const;

  // `tried` says that all keys have just been found empty.
  void start(bool tried);
  void start_timer();
  bool can_try_all_at_once() const;
  void check_groups();
  void try_next();
  void on_replies(const KeyIndexList& keys, const std::vector<std::string>& replies);
  std::string join_replies(const KeyIndexList& keys, const std::vector<std::string>& replies);
  bool has_nothing(size_t i, std::string_view reply);
  void on_filled(size_t i);
  KeyWaits::WakeResult deferred_result() const;
  KeyWaits::WakeResult pop_here(size_t i);
  Destination owner_of(size_t i) const;
  void wait_for(size_t i);
  void wait_elsewhere(size_t i, const Destination& at);
  void on_remote_wait_ended(size_t i, bool has_element);
  static void wake_next(ShardEngine& origin, const Destination& at, const object::Key& key);
  void pass_on(size_t i);
  void stop_waiting(size_t i);
  void end(std::string_view reply);

  Session& session_;  // kept alive by finish_
  ShardEngine& engine_;
  RequestCopies copies_;
  Finish finish_;  // null when the pop has ended
  uint64_t since_ms_ = 0;
  const uint64_t invalidations_before_;
  std::optional<uint64_t> timeout_ms_;  // nothing: it does not wait; 0: it waits for ever
  bool may_wait_ = false;               // timeout_ms_ had a value at the start
  std::vector<KeyState> keys_;
  bool has_checked_groups_ = false;
  bool has_waited_ = false;
  bool is_uncounted_ = false;  // Its first attempt was taken out of the statistics.
  bool trying_ = false;        // an attempt is in flight
  std::string failure_;        // the reply of fail(), in case that attempt finds nothing
  std::unique_ptr<runtime::Timer> timer_;
};

}  // namespace quorate::redis
