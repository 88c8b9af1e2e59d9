// ElectionStore keeps the ElectionStates of a shard's groups, its IntentTable and its TurnHistory
// durable (docs/internals/elections.md).
//
// Every update is a journal record with a sequence number. A checkpoint saves the whole state when
// it begins, and recovery replays the records with higher numbers. The state belongs to one number
// of shards, which only a standalone node can change.
//
//   journal record (RecordType::election)  = shards, sequence, update
//   update                                 = kind u8, group fixed64, turn, body
//   row store, "election/<shard>/<shards>" = sequence, (update, sized) …
//
// Thread: the shard's.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/runtime/error.h"
#include "quorate/storage/journal/journal.h"
#include "quorate/storage/lmdb/row_store.h"
#include "quorate/storage/store/consensus/election_state.h"
#include "quorate/storage/store/consensus/intent_table.h"
#include "quorate/storage/store/store_settings.h"

namespace quorate::storage {

class TurnHistory;

class ElectionStore {
 public:
  // REQUIRES: the journal outlives this.
  ElectionStore(Journal& journal, const StoreShape& shape);
  ~ElectionStore();

  // The states by the IDs of their groups. None is ever destroyed.
  std::map<uint64_t, ElectionState>& groups() { return groups_; }
  // Returns the group's state, which is blank if the group is new.
  ElectionState& open(GroupDefinition group);

  const IntentTable& intents() const { return intents_; }
  // Applies and journals the encoded updates of IntentTable. Malformed ones are ignored.
  void update_intents(std::string_view updates);

  TurnHistory& history() const { return *history_; }

  // REQUIRES: called before the journal writes the turn's batch.
  void end_turn();

  // ---- for checkpoints and recovery
  // The name and the value that a checkpoint which begins now must write, if there is any state.
  std::optional<std::pair<std::string, std::string>> take_for_checkpoint();
  runtime::Status read_saved(RowStore::ReadTransaction& rows);
  // Returns false if the record is malformed.
  [[nodiscard]] bool replay(std::string_view record);

 private:
  friend class ElectionState;
  enum class Kind : uint8_t {
    definition,
    hard_state,
    extension,
    retirement,
    removal,
    intents,
    history
  };

  static void encode_update(Kind kind, uint64_t group, uint64_t turn, std::string_view body,
                            std::string& out);
  void log(Kind kind, uint64_t group, uint64_t turn, std::string_view body);
  void log_history();
  std::string saved_name() const;
  bool apply(object::ByteReader& in);

  Journal& journal_;
  const StoreShape shape_;
  uint64_t sequence_ = 0;  // the last record's sequence number
  std::map<uint64_t, ElectionState> groups_;
  std::vector<ElectionState*> extended_;  // The journal may lack the end of their tails.
  IntentTable intents_;
  const std::unique_ptr<TurnHistory> history_;
  std::string record_;  // scratch
};

}  // namespace quorate::storage
