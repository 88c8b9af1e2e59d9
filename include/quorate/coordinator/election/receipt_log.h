// ReceiptLog holds the receipts of one term in memory, until their senders no longer need them. A
// receipt is the recorded reply to a forwarded request, and is replicated with the turn (Raft's log
// entry) that has the request's changes (docs/internals/elections.md, "Receipts").
//
//   sections = (sender fixed64, first open varint, last number varint, records sized) …
//   records  = (number varint, index in the batch varint, reply sized) …
//
// Thread: any; it is a plain value.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/object/codec.h"
#include "quorate/object/wire.h"
#include "quorate/storage/store/consensus/election_state.h"

namespace quorate::coordinator {

// The replies to the requests of a batch that have run, which are always a prefix of the batch. A
// reply that was too long to be recorded is empty.
using RecordedReplies = std::vector<std::string>;

struct ReceiptRecord {
  uint64_t number = 0, index = 0;
  std::string_view reply;

  void fields(this auto& self, auto& io) { io(self.number, self.index, self.reply); }
  // Appends the replies of batch `number` in `records` to `replies`. Returns whether it added any.
  static bool collect(std::string_view records, uint64_t number, RecordedReplies& replies);
};

struct ReceiptSection {
  uint64_t sender = 0, first_open = 0, last_number = 0;
  std::string_view records;

  void fields(this auto& self, auto& io) {
    io(wire::fixed(self.sender), self.first_open, self.last_number, self.records);
  }
};

class ReceiptLog {
 public:
  // Beyond this size the oldest receipts are dropped.
  static constexpr size_t kBytesMax = size_t{32} << 20;

  ReceiptLog() = default;
  explicit ReceiptLog(const storage::Ballot& term, uint64_t forgotten_until = 0)
      : term_(term), forgotten_until_(forgotten_until) {}

  const storage::Ballot& term() const { return term_; }
  // The log has the receipts of all turns after from(), up to and including to().
  uint64_t from() const { return from_; }
  uint64_t to() const { return to_; }
  // The last turn whose receipts the replica may have lost, because it accepted the turn before its
  // last restart. UINT64_MAX means that no bound is known.
  uint64_t forgotten_until() const { return forgotten_until_; }
  void limit_forgotten(uint64_t turn);

  // Adds a turn's receipts, unless the log has that turn or a later one. `previous` is the term's
  // turn before this one, or 0.
  void append(uint64_t turn, uint64_t previous, std::string_view sections);
  // Adds the receipts of earlier turns from another replica's log of the same term. It does nothing
  // if that would leave a gap between the two logs.
  void prepend(const ReceiptLog& earlier);
  // Appends the batch's replies, and returns the last turn that has one, or 0.
  uint64_t find(uint64_t sender, uint64_t number, RecordedReplies& replies) const;
  // Returns the sender's records of each turn, as they were sent.
  std::vector<std::string_view> records_of(uint64_t sender) const;

  void encode(object::ByteWriter& out) const;
  static ReceiptLog decode(object::ByteReader& in);

 private:
  // The receipts of one sender in one turn.
  struct Chunk {
    uint64_t turn = 0, last_number = 0;
    std::string records;
  };
  using Chunks = std::deque<Chunk>;

  void push(Chunks& chunks, Chunk chunk);
  void pop(Chunks& chunks);
  void drop_oldest();

  storage::Ballot term_;
  uint64_t from_ = 0, to_ = 0, forgotten_until_ = 0;
  std::map<uint64_t, Chunks> senders_;
  size_t bytes_ = 0;
};

}  // namespace quorate::coordinator
