// TransactionParticipant: what operations over several shards or nodes of a cluster hold and do on
// this shard.
//
// An operation (operation.h, script_run.h) sends each shard that coordinates some of its keys steps
// (cluster_lock.h). A step first holds its keys, then tries its requests: what they change is told
// to the conductor and taken back. So nothing has happened before the operation is decided, and all
// of it, or nothing, happens then. The keys stay held until a step ends the part; the others of
// their slots are as free as before.
//
//   step    = operation fixed64, flags u8, keys varint, (db varint, name sized)…, then
//             guests, request … | changes (coordinator/values/prepared_changes.h) to be made
//   guests  = nothing, or as remote_keys.h has them if a flag says so; then there is one request
//   answer  = outcome u8, then the text of an error if it was refused, else the replies, sized,
//             what has changed, if a flag beside the outcome says that it was tried, and what
//             remote_keys.h says is left to do
//
// A step is refused, without having done anything, if this node is not certain to coordinate its
// slots, and if others hold its keys for long: operations that wait for each other have to begin
// anew. A part ends by itself when the node that conducts the operation does not seem well any
// more, has begun another life, or says nothing of it for long. What follows is refused. If the
// operation was decided by then, a node with a record of it has it made (transaction_records.h).
// Decoding trusts nothing. Thread: the shard's.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/peer_calls.h"
#include "quorate/dispatch/transactions/transaction_records.h"
#include "quorate/object/key.h"
#include "quorate/runtime/loop.h"

namespace quorate::redis {

class ShardEngine;

class TransactionParticipant {
 public:
  static constexpr uint64_t kWaitUs = 100'000;       // for keys that others hold
  static constexpr uint64_t kSilenceUs = 4'000'000;  // after which a part ends
  // Of a conductor that is gone, until its undecided operations let their keys go: others with a
  // record have them made first.
  static constexpr uint64_t kRecordedUs = 300'000;

  // The refusal of a step that has not got a lock.
  static constexpr std::string_view kLockedByOthers = "TRYAGAIN other operations hold the keys";

  // Flags of a step.
  static constexpr uint8_t kEnds = 1;  // the part, when the requests have run
  // Scripts that find out which keys they use while they run take turns: the shard of slot 0 gives
  // them. A step that waits for its turn, or for a key in its turn, is patient.
  static constexpr uint8_t kTakesTurn = 2;
  static constexpr uint8_t kInTurn = 4;
  static constexpr uint8_t kRemoteKeys = 8;
  static constexpr uint8_t kBegins = 16;  // the part
  // With kMakes: the changes are not decided, but only made if their keys are still held and led
  // here. An older release sets it in other steps, for what is so anyway.
  static constexpr uint8_t kIfHeld = 32;
  // With kTries: the step does not wait for a lock. With kInTurn, too, it waits half as long as a
  // script, so that it is the one to end a deadlock. An older release ignores this flag.
  static constexpr uint8_t kYields = 32;
  static constexpr uint8_t kTries = 64;   // the requests; else what they change stays
  static constexpr uint8_t kMakes = 128;  // changes that were tried
  // Of a step that ends the part `uncertain` says that too few replicas may have its changes.
  enum class Outcome : uint8_t { done = 0, refused = 1, uncertain = 2 };
  static constexpr uint8_t kTried = 128;  // beside it
  using Done = std::move_only_function<void(std::string_view answer)>;

  struct Response {
    Outcome outcome = Outcome::refused;
    std::string body;
    bool lost = false;   // the step may have run
    bool tried = false;  // it has; an older node does not
    bool unanswered = false;
  };
  using Responded = std::move_only_function<void(const Response&)>;

  explicit TransactionParticipant(ShardEngine& engine) : engine_(engine), records_(engine) {}
  ~TransactionParticipant();

  // Numbers an operation that begins on this shard: the upper half names the life of this node.
  uint64_t next_transaction_id();
  // Takes the steps of other nodes. REQUIRES: outlived by both.
  void serve(cluster::PeerCalls& calls);
  // Other nodes begin nothing more here.
  void close() { closed_ = true; }
  // `from` conducts the operation. `done` may be called before this returns.
  void take(const object::NodeId& from, std::string_view step, Done done);
  bool holds(uint64_t operation, const object::Key& key) const;
  // What the operation does here without steps, in one turn, is tried, too. Returns what it has
  // changed.
  void begin_prepare(uint64_t operation, uint64_t origin);
  TransactionChanges end_prepare(uint64_t operation);
  // Which nodes are well has changed.
  void look();
  // Before this node promises slots. Returns those that it has lost while changes of them were
  // tried here: the next coordinator must find these changes here, or they must be given up.
  std::vector<uint16_t> before_promises();
  size_t size() const { return parts_.size(); }
  TransactionRecords& records() { return records_; }

 private:
  struct Part;
  class Step;

  void end(uint64_t operation);
  void end_orphaned(uint64_t operation);
  bool is_overtaken(const Part& part) const;
  void end_overtaken_parts();
  void end_earlier_incarnations(const object::NodeId& node, uint64_t operation);
  void unlock_keys(Part& part);
  void release(Part& part);
  void watch();

  ShardEngine& engine_;
  TransactionRecords records_;
  boost::unordered_flat_map<uint64_t, std::shared_ptr<Part>> parts_;  // by operation
  std::unique_ptr<runtime::Timer> timer_;                             // while there are any
  // Steps that must not wait for a lock and are still being admitted, by SlotLockTable::id_of() of
  // their keys. Whoever locks such a key refuses the step.
  boost::unordered_flat_map<uint64_t, std::weak_ptr<Step>> yielding_;
  // The life of each node that has last begun an operation here.
  boost::unordered_flat_map<object::NodeId, uint64_t, cluster::NodeIdHash> lives_;
  bool closed_ = false;
};

}  // namespace quorate::redis
