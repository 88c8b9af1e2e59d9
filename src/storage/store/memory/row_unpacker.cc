#include "storage/store/memory/row_unpacker.h"

#include <utility>
#include <vector>

#include "quorate/object/key.h"

#include "storage/store/checkpoints/segment_rows.h"

namespace quorate::storage {

void RowUnpacker::unpack(ColdResult& result, RowStore::ReadTransaction& rows) const {
  const bool is_head = is_head_row(result.row);
  if (!is_head && result.row.size() < limits_.large_bytes) return;
  std::vector<OwnedEntry> entries;
  bool readable = true;
  const bool whole = visit_row(result.row, [&](const RowEntry& of) {
    readable = readable && !of.state.compressed &&  // only the shard knows its dictionaries
               object::key_hash(of.key, hash_seed_) == result.key.hash;
    if (!readable) return;
    if (of.state.form != Form::collection) {
      entries.emplace_back(Entry::make(of.key, of.state));
      return;
    }
    auto elements = is_head
                        ? load_segments(rows, result.key, of, context_, limits_.resident_bytes_max)
                        : Collection::decode(of.state.payload, context_);
    if (!elements) result.error = elements.error();
    readable = elements && *elements != nullptr;
    if (readable) entries.emplace_back(Entry::make(of.key, of.state, *std::move(elements)));
  });
  if (whole && readable) {
    result.entries = std::move(entries);
    result.row = {};
  } else if (is_head) {  // the shard itself detects damage in other rows
    const bool may_pass = !result.error.message.empty() && result.error.errno_value != kDamaged;
    result.kind = may_pass ? ColdResult::Kind::failed : ColdResult::Kind::damaged;
  }
}

}  // namespace quorate::storage
