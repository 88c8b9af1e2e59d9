// ParkedPops keeps the blocking commands of other shards and nodes at the shard that leads their
// keys (docs/internals/connections.md, "Blocked clients"). PopParking is the other side.
//
// A parked command runs right after the command that fills its key, in the same turn (pass of the
// event loop). Its sender gets a notice, and collects the reply. Elements that are not collected
// are put back. The reply is also replicated as a *receipt*, which the sender can fetch after a
// failover (coordinator/election/receipts.h).
//
//   request  = kind u8, ID varint, and for `park` a ReceiptId, since varint, one request per key
//   response = status u8, and then a turn if it is `waiting`, or the reply if it is `replied`
//
// Thread: the shard's.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/dispatch/listeners/key_waits.h"
#include "quorate/dispatch/routing/batch_run.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/session/connection/client_pause.h"

namespace quorate::redis {

enum class PopRequest : uint8_t {
  park,
  renew,
  collect,  // Ends the wait, and asks for its result.
  abandon,  // Ends the wait of a client that has disconnected.
  // The leader sends these two kinds to the command's sender.
  ran,
  released,  // The command has had no effect, and no longer waits.
};

enum class PopStatus : uint8_t {
  unknown,  // Only the receipt can tell whether the command has run.
  waiting,
  released,
  replied,
};

class ParkedPops {
 public:
  // A command is forgotten unless it is renewed within this time.
  static constexpr uint64_t kKeptUs = 15'000'000;

  using Sender = std::optional<object::NodeId>;  // empty for this node
  using Notify = std::function<void(const Sender& to, PopRequest notice, uint64_t id)>;
  using Respond = std::move_only_function<void(std::string_view response)>;

  ParkedPops(DispatchEnv& env, const ClientPause& pause, Notify notify)
      : env_(env), pause_(pause), notify_(std::move(notify)) {}

  // Handles a request about the blocking command `id`. `fields` are the bytes after the ID.
  void serve(const Sender& from, PopRequest kind, uint64_t id, std::string_view fields,
             Respond respond);
  // Pushes the elements that the command has popped back into their key, unless the client's node
  // is already fetching the reply. It is called if that node does not confirm that it still waits.
  void abandon_reply(uint64_t id);
  // Ends the wait of each command whose keys this node no longer leads, whose Raft term has ended,
  // or whose client's node is gone.
  void review();
  // Ends the waits of all commands, because the node shuts down.
  void close();

 private:
  struct Pop {
    uint64_t id = 0;
    Sender from;
    coordinator::ReceiptId receipt;
    uint64_t since_ms = 0, expires_us = 0;
    RequestCopies parts;       // one for each key
    std::vector<bool> is_due;  // The key has changed during a run.
    PopStatus status = PopStatus::waiting;
    const BatchRun* run = nullptr;  // the attempt or the put-back that is under way
    size_t part = 0;                // the one that has run last
    std::string reply;
    bool may_put_back = true, is_abandoned = false;
    Respond collector;
  };
  using PopRef = std::shared_ptr<Pop>;

  PopRef decode(std::string_view fields);
  void park(const PopRef& pop);
  void wait_for(const PopRef& pop, size_t part);
  bool may_wait(const Pop& pop) const;
  bool has_lost_sender(const Pop& pop) const;
  bool may_run_now(const Request& request) const;
  KeyWaits::WakeResult attempt(const PopRef& pop, size_t part);
  using RunEnded = void (ParkedPops::*)(const PopRef&, const BatchRun&);
  std::shared_ptr<BatchRun> start(const PopRef& pop, const Request& request, RunEnded ended);
  void on_attempt_ended(const PopRef& pop, const BatchRun& run);
  void on_put_back(const PopRef& pop, const BatchRun& run);
  void stop_waiting(Pop& pop, PopStatus status);
  void advance(const PopRef& pop);
  std::string status_of(const Pop& pop) const;
  uint64_t now_us() const;

  DispatchEnv& env_;
  const ClientPause& pause_;
  const Notify notify_;
  std::map<uint64_t, PopRef> pops_;
  bool is_closed_ = false;
};

}  // namespace quorate::redis
