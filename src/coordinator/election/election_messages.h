// These are the messages of elections (docs/internals/elections.md). A request of
// PeerService::election is one byte for its kind and the ID of its group, followed by its fields. A
// message is decoded completely or rejected. The fields of data format 12 end their messages, and
// are sent only if all members can read them. Thread: any; these are plain values.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "quorate/coordinator/election/receipt_log.h"
#include "quorate/object/codec.h"
#include "quorate/object/slot_set.h"
#include "quorate/storage/store/election_state.h"
#include "quorate/storage/store/turn_history.h"

namespace quorate::coordinator {

using storage::Ballot;

// A candidate requests a promise. Without a ballot it only checks whether it would get one.
struct VoteRequest {
  Ballot ballot;
  // A move replaces the group, so the term will accept no turns.
  bool is_closing = false;
};
struct Vote {
  object::NodeId voter{};  // not sent
  bool is_granted = false;
  storage::Standing standing;
  bool has_tail = false;
  std::string tail;          // only with a promise
  ReceiptLog receipts = {};  // likewise
  // These come only with a promise. They are the updates of IntentTable for the group's slots: the
  // outcomes that the tail names, and all other records.
  std::string tail_records = {}, records = {};
  // These are of format 12.
  storage::Memory memory = storage::Memory::intact;
  storage::GroupHistory history = {};
  // The voters that are off this one's in-sync list. There are none before format 13.
  std::vector<object::NodeId> unlisted = {};

  storage::Position position() const { return {standing.installed, history.turn}; }
};

// A node that has recorded the receiver's tail requests access to those keys. The response is one
// byte, which is 1 if access is granted and the receiver has every committed change of `slots`.
struct ShareRequest {
  Ballot ballot;
  object::SlotSet slots;
  std::vector<object::NodeId> sources;  // The receiver first pulls the slots from these.
};

// The winner of an election tells a voter to install its term. It repeats that as the term
// advances.
struct InstallRequest {
  enum class Stage : uint8_t {
    proposed,     // No majority is known to have installed it yet.
    established,  // The coordinator serves.
  };
  Ballot term;
  Stage stage = Stage::proposed;
  uint64_t committed = 0;    // the last committed turn, unless the term is only proposed
  std::string tail;          // the adopted tail, while the term is only proposed
  uint64_t last_turn = 0;    // the last turn of the term so far, or 0
  std::string records = {};  // the updates of IntentTable, until the voter has installed the term
  storage::Rollback rollback = {};  // of format 12
};
// The response is one byte.
enum class Installation : uint8_t { failed, installed, complete, superseded };

// A node asks which requests of a batch that it has forwarded have taken effect.
struct ReceiptRequest {
  Ballot term;
  uint64_t sender = 0, number = 0;  // as in the ReceiptId
  uint64_t since = 0;               // The batch was sent after this turn of the term.
};
struct ReceiptResponse {
  enum class State : uint8_t {
    undecided,  // An election or a commit is still open, so the request must be repeated.
    unknown,    // The receipts do not reach back far enough.
    known,
  };
  State state = State::undecided;
  RecordedReplies replies = {};
};

// A node that is no voter asks the coordinator for its term, which its batches have to name.
struct TermRequest {};
struct TermResponse {
  Ballot term;  // the default unless the receiver serves a term
  uint64_t committed = 0;
};

// A follower has the coordinator commit an empty turn. The response is the number of that turn, or
// empty if it has not committed. Whatever the follower had at its request is of earlier turns.
struct BarrierRequest {
  Ballot term;
};

// A node exchanges what it knows about the end of a group with one of its voters, from format 13
// on. The response is a Vote, which is granted if that replica is final, and then has the records
// of `slots`.
struct ClosureRequest {
  Ballot closed;  // as in Standing
  object::SlotSet slots = {};
};

struct ElectionRequest {
  uint64_t group = 0;
  std::variant<VoteRequest, ShareRequest, InstallRequest, ReceiptRequest, TermRequest,
               BarrierRequest, ClosureRequest>
      fields;
};

std::string encode_election_request(const ElectionRequest& request);
std::optional<ElectionRequest> decode_election_request(std::string_view body);
std::string encode_term_response(const TermResponse& response);
std::optional<TermResponse> decode_term_response(std::string_view body);
std::string encode_vote(const Vote& vote);
std::optional<Vote> decode_vote(const object::NodeId& voter, std::string_view body);
std::string encode_receipt_response(const ReceiptResponse& response);
std::optional<ReceiptResponse> decode_receipt_response(std::string_view body);

// A request of PeerService::replicate_turn has one of these headers for each group that the turn
// has changed, and then a ChangeMessage. A byte before each of them says which follows.
inline constexpr char kTurnHeaderFollows = 1, kTurnHeadersEnd = 0;
struct TurnHeader {
  // The term's last committed turn. It comes first, so that it can be updated for a retry.
  uint64_t committed = 0;
  Ballot ballot;
  uint64_t turn = 0, previous = 0;  // this turn, and the term's turn before it or 0
  // The turn's keys, if the receiver's copy does not make a majority yet.
  std::optional<std::string_view> keys;
  std::string_view receipts = {};  // the sections of receipt_log.h
  std::string_view records = {};   // the updates of IntentTable
  uint64_t group = 0;

  void encode(std::string& out) const;
  static TurnHeader decode(object::ByteReader& in);
  // Updates the header that begins at this offset of the message.
  static void set_committed(std::string& message, size_t offset, uint64_t committed);
};

}  // namespace quorate::coordinator
