// SavedSlot is the metadata that a checkpoint saves of a slot, in the same transaction as its rows.
//
// Because a slot's clock (version vector) commits together with its rows, recovery needs no replay
// position: the rows already have each journal record whose dot the saved clock covers, and the
// other records are replayed. A slot has two meta records. "count/<slot>" is written with every
// part of its rows, and "clock/<slot>" with the last part. Actors in clocks are handles of the
// node's ActorTable.
//
// The format has version 2. Version 1 did not say how far rows can be trusted, so the worst is
// assumed for it. Tombstone counts and contexts of flushes are written only if there are any, which
// is never the case on a node that has always been alone. Thread: any.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/object/causal_context.h"
#include "quorate/runtime/error.h"
#include "quorate/storage/lmdb/row_store.h"

namespace quorate::storage {

struct SavedCounts {
  uint16_t db = 0;
  uint32_t keys = 0;  // in rows, tombstones included
  uint32_t volatile_keys = 0;
  uint64_t next_expiry_ms = UINT64_MAX;
  bool rows_ahead = true;   // as in SlotCounts
  bool rows_shared = true;  // as in SlotCounts
  uint32_t tombstones = 0;
  object::CausalContext flushed;  // see SlotContexts
  bool contexts_ahead = false;    // whether a row's context may be ahead of the slot clock
};

struct SavedSlot {
  uint16_t slot = 0;
  object::CausalContext clock;
  uint64_t forgotten = 0;  // SlotClocks::forgotten()
  std::vector<SavedCounts> databases;
  uint64_t ranges = 0;  // SlotClocks::ranges()
};

std::string clock_record_name(uint16_t slot);
void encode_clock(const object::CausalContext& clock, uint64_t forgotten, std::string& out,
                  uint64_t ranges = 0);
std::string count_record_name(uint16_t slot);
std::string encode_counts(const std::vector<SavedCounts>& counts);
std::optional<std::vector<SavedCounts>> decode_counts(std::string_view bytes);

// Reads all slots that have a record, in ascending order. It fails if a record is malformed.
runtime::Result<std::vector<SavedSlot>> read_saved_slots(RowStore::ReadTransaction& rows);

}  // namespace quorate::storage
