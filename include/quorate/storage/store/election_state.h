// ElectionState is what a shard keeps durably for the election of coordinators
// (docs/internals/elections.md): its promise, its term, and its tail.
//
// The tail names the keys that have changes which are not known to be committed, by the turn that
// made them. Its bytes are opaque here. They reach the journal in the same batch as the changes.
//
// Every update is a journal record with a sequence number. A checkpoint saves the whole state when
// it begins, and recovery replays the records with higher numbers. The state belongs to one number
// of shards, which only a lone node can change.
//
//   journal record (RecordType::election) = shards, sequence, kind u8, body
//   row store, "election/<shard>/<shards>" = sequence, standing, (turn, keys sized) …
//
// Thread: the shard's.
#pragma once

#include <compare>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/object/codec.h"
#include "quorate/object/dot.h"
#include "quorate/runtime/error.h"
#include "quorate/storage/journal/journal.h"
#include "quorate/storage/lmdb/row_store.h"
#include "quorate/storage/store/store_settings.h"

namespace quorate::storage {

// Ballots are totally ordered, and only `node` uses this one. The default is lower than all others.
struct Ballot {
  uint64_t round = 0;
  object::NodeId node{};

  void encode(object::ByteWriter& out) const;
  static Ballot decode(object::ByteReader& in);
  friend auto operator<=>(const Ballot&, const Ballot&) = default;
};

// The period in which the winner of one election coordinates.
struct Term {
  Ballot ballot;
  // Data from before the term of this ballot may be on less than a majority of the voters.
  Ballot base;
  std::vector<object::NodeId> voters;  // in ascending order

  size_t majority() const { return voters.size() / 2 + 1; }
  void encode(object::ByteWriter& out) const;
  static Term decode(object::ByteReader& in);
  friend bool operator==(const Term&, const Term&) = default;
};

// A replica's position in the protocol.
struct Standing {
  Ballot promised;    // It accepts nothing under a lower ballot.
  Term installed;     // the latest term that it has installed
  Ballot complete;    // It has all changes that were committed before the term of this ballot.
  Ballot tail_term;   // the term to which the tail belongs
  bool torn = false;  // The keys of the tail are being replaced or copied.

  void encode(object::ByteWriter& out) const;
  static Standing decode(object::ByteReader& in);
  friend bool operator==(const Standing&, const Standing&) = default;
};

class ElectionState {
 public:
  struct Turn {
    uint64_t number = 0;
    std::string keys;
  };

  // REQUIRES: the journal outlives this.
  ElectionState(Journal& journal, const StoreShape& shape) : journal_(journal), shape_(shape) {}

  const Standing& standing() const { return standing_; }
  void save(const Standing& standing);

  // The turns are in ascending order.
  const std::deque<Turn>& tail() const { return tail_; }
  // Returns a number that changes whenever the tail does.
  uint64_t tail_version() const { return tail_version_; }
  // Returns the keys of the turn, to which the caller appends at once. A turn that is lower than
  // the last one stands for that one.
  std::string& extend_tail(uint64_t turn);
  // Removes the turns up to this one. The journal learns of that with the next record, or from
  // flush(), because a tail that is too long is harmless.
  void retire(uint64_t turn);
  // Makes `keys`, which may be empty, the whole tail, as turn 0.
  void set_tail(std::string keys);
  void flush();
  // REQUIRES: called before the journal writes the turn's batch.
  void end_turn() {
    if (unjournaled_from_) flush();
  }

  // ---- for checkpoints and recovery
  // The name and the value that a checkpoint which begins now must write, if there is any state.
  std::optional<std::pair<std::string, std::string>> take_for_checkpoint();
  runtime::Status read_saved(RowStore::ReadTransaction& rows);
  // Returns false if the record is malformed.
  [[nodiscard]] bool replay(std::string_view record);

 private:
  enum class Kind : uint8_t { standing, extension, retirement };

  std::string saved_name() const;
  std::string& keys_of(uint64_t turn);
  void remove_turns(uint64_t last);
  void log(Kind kind, std::string_view head, std::string_view rest = {});

  Journal& journal_;
  const StoreShape shape_;
  uint64_t sequence_ = 0;  // the last record's sequence number
  Standing standing_;
  std::deque<Turn> tail_;
  uint64_t tail_version_ = 0;
  std::optional<size_t> unjournaled_from_;  // an offset in the keys of the last turn
  std::optional<uint64_t> unjournaled_retirement_;
  std::string record_;  // scratch
};

}  // namespace quorate::storage
