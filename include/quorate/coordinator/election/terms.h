// Terms is the interface of consensus for a shard's commands. It says in which terms this node is
// the leader, adds records to the current turn (Raft's log entry), and waits for commits
// (docs/internals/elections.md). Thread: the shard's.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "quorate/coordinator/election/receipt_log.h"
#include "quorate/storage/store/consensus/intent_table.h"

namespace quorate::coordinator {

class ReceiptClient;
class Receipts;

// Names a term in which this node is or was the leader.
struct TermId {
  uint64_t group = 0, round = 0;

  friend bool operator==(const TermId&, const TermId&) = default;
};

struct ElectionStats {
  uint64_t term = 0;  // the highest round that a shard has installed, or 0 without elections
  uint64_t elections_won = 0;
  uint64_t discarded_keys = 0;    // keys whose uncommitted changes were discarded
  uint64_t recovering_slots = 0;  // slots in which this replica may lack what it has acknowledged
  uint64_t waiting_slots = 0;     // slots whose election waits for an absent replica
  uint64_t rollbacks = 0;         // elections of this node that undid writes after a power cut
  uint64_t replaced_slots = 0;    // slots that were fetched again after a rollback or damage
};

// A TermObserver is notified of the terms that this node leads, and adds pub/sub messages to their
// turns.
class TermObserver {
 public:
  struct Established {
    uint64_t group = 0;
    storage::Ballot ballot;
    std::function<uint64_t()> committed;  // returns the term's last committed turn
  };

  virtual ~TermObserver() = default;
  // This node has become the leader. `adopted` has the recorded replies (receipts.h) of the turns
  // that it has kept from earlier terms, as far as they are known.
  virtual void on_established(Established term, std::span<const ReceiptLog> adopted) = 0;
  // A turn is about to be sent. The observer may append to `sections` (see receipt_log.h).
  virtual void on_turn(uint64_t group, uint64_t turn, bool is_strict, std::string& sections) = 0;
  virtual void on_ended() = 0;
  // Returns the first turn whose pub/sub messages are not delivered yet. The node gets no recorded
  // reply (receipts.h) of that turn or a later one, so 0 withholds all of them.
  virtual uint64_t first_undelivered_turn(uint64_t group, const object::NodeId& node) const = 0;
};

class Terms {
 public:
  virtual ~Terms() = default;

  // Returns the term in which this node leads the slot, if it does.
  virtual std::optional<TermId> term_of(uint16_t slot) const = 0;
  virtual bool serves(const TermId& term) const = 0;
  // Returns a number that changes whenever this node has promised a ballot in any group.
  virtual uint64_t promises() const = 0;
  // Sets a callback for when this node has begun or ceased to serve a term. It is also called ten
  // times a second while the IntentTable has records.
  virtual void on_change(std::function<void()> callback) = 0;

  // Sets the observer of this node's terms. REQUIRES: no election has run yet, and `observer`
  // outlives the last log entry that is sent.
  virtual void set_observer(TermObserver& observer) = 0;

  // Replicates an intent or an outcome of two-phase commit with the current turn. An election may
  // discard an outcome along with its turn. REQUIRES: this node leads the slot.
  virtual void write(const storage::RecordId& id, std::string_view record) = 0;
  // Sends a turn even without changes. Its commit proves that no later term has begun. REQUIRES:
  // this node leads the slot.
  virtual void confirm(uint16_t slot) = 0;
  // Erases the record here. If this node leads its slot, the erasure is replicated soon.
  virtual void erase(const storage::RecordId& id) = 0;
  // Calls `done`, perhaps at once. It gets true when all turns of the term so far have committed,
  // and all holders of read leases have them. False means that they may still commit or be
  // discarded.
  using Committed = std::move_only_function<void(bool)>;
  virtual void when_committed(const TermId& term, Committed done) = 0;
  // Like when_committed(), but for the changes of all groups, and without waiting for the holders
  // of read leases.
  virtual void when_all_committed(Committed done) = 0;
  // has_tail() says whether the shard has uncommitted changes, and has_frozen_tail() whether some
  // of them belong to a term that has ended.
  virtual bool has_tail() const = 0;
  virtual bool has_frozen_tail() const = 0;

  // Returns null if this node has never been a voter of the group.
  virtual Receipts* receipts(uint64_t group) = 0;
  virtual ReceiptClient& receipt_client() = 0;
};

}  // namespace quorate::coordinator
