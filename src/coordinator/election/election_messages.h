// The messages of the consensus protocol (docs/internals/consensus.md). Fields of data format 12 or
// later come last, and are sent only if all members can read them. Thread: any; plain values.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/peer_service.h"
#include "quorate/coordinator/election/receipt_log.h"
#include "quorate/object/slot_set.h"
#include "quorate/object/wire.h"
#include "quorate/storage/store/consensus/election_state.h"
#include "quorate/storage/store/consensus/turn_history.h"

namespace quorate::coordinator {

using storage::Ballot;

enum class ElectionKind : uint8_t { vote, share, install, receipt, term, barrier, closure };

// Addresses one of the requests below to a group.
template <class Request>
struct InGroup {
  static constexpr auto kService = cluster::PeerService::election;
  using Response = Request::Response;

  uint64_t group = 0;
  Request request = {};

  void fields(this auto& self, auto& io) {
    io(wire::tag(Request::kKind), wire::fixed(self.group), self.request);
  }
};

struct Vote {
  object::NodeId voter{};  // not sent
  bool is_granted = false;
  storage::HardState hard_state;
  bool has_tail = false;
  std::string tail;          // the uncommitted keys; not in a pre-vote
  ReceiptLog receipts = {};  // not in a pre-vote
  // The records of two-phase commit in the group's slots, encoded as updates of IntentTable.
  // `tail_records` has the uncommitted outcomes, and `records` has all others. A pre-vote has
  // neither.
  std::string tail_records = {}, records = {};
  // The next two fields were added in data format 12.
  storage::Memory memory = storage::Memory::intact;
  storage::GroupHistory history = {};
  // The voters that this one has removed from its InSyncList; empty before data format 13.
  std::vector<object::NodeId> unlisted = {};

  storage::Position position() const { return {hard_state.installed, history.turn}; }
  void fields(this auto& self, auto& io) {
    io(self.is_granted, self.hard_state, self.has_tail, self.tail, self.receipts,
       wire::unused("\1\1"), self.tail_records, self.records, wire::unused({"\0\0\0", 3}));
    const bool has_history = self.memory != storage::Memory::intact ||
                             self.history != storage::GroupHistory() || !self.unlisted.empty();
    if (io.has_more(has_history))
      io(wire::up_to(self.memory, storage::Memory::unproven), self.history);
    if (io.has_more(!self.unlisted.empty())) io(wire::ascending(self.unlisted));
  }
};

// Raft's RequestVote: a candidate asks for a promise. Without a ballot it is a pre-vote.
struct VoteRequest {
  static constexpr auto kKind = ElectionKind::vote;
  using Response = Vote;

  Ballot ballot;
  // The group is being replaced, so this election only decides its final state.
  bool is_closing = false;

  void fields(this auto& self, auto& io) { io(self.ballot, self.is_closing); }
};

// Asks for permission to fetch the receiver's uncommitted keys (tail.h), which the sender has
// already marked as uncommitted on its side. The response is true if the sender is allowed to fetch
// them, and the receiver has every committed change of `slots`.
struct ShareRequest {
  static constexpr auto kKind = ElectionKind::share;
  using Response = bool;

  Ballot ballot;
  object::SlotSet slots;
  std::vector<object::NodeId> sources;  // The receiver first pulls the slots from these.

  void fields(this auto& self, auto& io) {
    io(self.ballot, wire::ascending(self.sources), self.slots);
  }
};

enum class Installation : uint8_t { failed, installed, complete, superseded };

// A new leader tells a voter to install its term, which means to take over the term's initial
// state. The leader repeats the request to poll the voter's progress and to announce commits.
struct InstallRequest {
  static constexpr auto kKind = ElectionKind::install;
  using Response = Installation;
  enum class Stage : uint8_t {
    proposed,     // No majority is known to have installed it yet.
    established,  // A majority has installed it, and the leader serves clients.
  };
  Ballot term;
  Stage stage = Stage::proposed;
  uint64_t committed = 0;    // the last committed turn, unless the term is only proposed
  std::string tail;          // the adopted tail, while the term is only proposed
  uint64_t last_turn = 0;    // the last turn of the term so far, or 0
  std::string records = {};  // the updates of IntentTable, until the voter has installed the term
  storage::Rollback rollback = {};  // since data format 12

  void fields(this auto& self, auto& io) {
    Ballot unused;
    // Release 0.14.0 reads the last byte as a flag that the leader has every committed change. That
    // is always true, so the byte is constant.
    io(self.term, unused, wire::up_to(self.stage, Stage::established), self.committed, self.tail,
       self.last_turn, self.records, wire::unused("\1"));
    if (io.has_more(self.rollback != storage::Rollback())) io(self.rollback);
  }
};

struct ReceiptResponse {
  enum class State : uint8_t {
    undecided,  // An election or a commit is still open, so the request must be repeated.
    unknown,    // The receipts do not reach back far enough.
    known,
  };
  State state = State::undecided;
  RecordedReplies replies = {};

  void fields(this auto& self, auto& io) {
    io(wire::up_to(self.state, State::known), wire::rest(self.replies));
  }
};

// A node asks which requests of a batch that it has forwarded have taken effect.
struct ReceiptRequest {
  static constexpr auto kKind = ElectionKind::receipt;
  using Response = ReceiptResponse;

  Ballot term;
  uint64_t sender = 0, number = 0;  // as in the ReceiptId
  uint64_t since = 0;               // The batch was sent after this turn of the term.

  void fields(this auto& self, auto& io) {
    io(self.term, wire::fixed(self.sender), self.number, self.since);
  }
};

// A node outside the group asks the leader for its term, because each batch of requests that it
// forwards must name that term (receipts.h).
struct TermRequest : wire::Nothing {
  static constexpr auto kKind = ElectionKind::term;
  struct Response {
    Ballot term;  // the default unless the receiver serves a term
    uint64_t committed = 0;
    void fields(this auto& self, auto& io) { io(self.term, self.committed); }
  };
};

// Like Raft's ReadIndex: a follower asks the leader to commit an empty turn, and gets that turn's
// number. The request is refused if the turn does not commit.
struct BarrierRequest {
  static constexpr auto kKind = ElectionKind::barrier;
  using Response = uint64_t;

  Ballot term;

  void fields(this auto& self, auto& io) { io(self.term); }
};

// Tells a voter that its group is closed, or asks whether it is (inheritance.h; since data format
// 13). The Vote is granted if the voter has exactly what the group has committed, and then carries
// the transaction records of `slots`.
struct ClosureRequest {
  static constexpr auto kKind = ElectionKind::closure;
  using Response = Vote;

  Ballot closed;  // the term that has closed the group, if the sender knows it
  object::SlotSet slots = {};

  void fields(this auto& self, auto& io) { io(self.closed, self.slots); }
};

// TurnHeader is the header of Raft's AppendEntries. A request of PeerService::replicate_turn has
// one for each group that the turn has changed, and then a ChangeMessage. kTurnHeaderFollows
// precedes each header, and kTurnHeadersEnd follows the last.
inline constexpr char kTurnHeaderFollows = 1, kTurnHeadersEnd = 0;
struct TurnHeader {
  // The term's last committed turn. It comes first, so that it can be updated for a retry.
  uint64_t committed = 0;
  Ballot ballot;
  uint64_t turn = 0, previous = 0;  // this turn, and the term's turn before it or 0
  // The keys that the turn changes, which the receiver tracks as uncommitted (tail.h). They are
  // omitted if the leader and the receiver are already a majority.
  std::optional<std::string_view> keys;
  std::string_view receipts = {};  // the sections of receipt_log.h
  std::string_view records = {};   // the updates of IntentTable
  uint64_t group = 0;

  void fields(this auto& self, auto& io) {
    io(wire::fixed(self.committed), self.ballot, self.turn, self.previous, self.keys, self.receipts,
       self.records, wire::fixed(self.group));
  }
  static void set_committed(std::string& message, size_t offset, uint64_t committed) {
    object::PlaceWriter(message.data() + offset).fixed64(committed);
  }
};

}  // namespace quorate::coordinator
