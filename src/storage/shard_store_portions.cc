// Keys of a slot, some at a time: brought into memory (portion_load.h), or added up where they are.
#include <memory>
#include <utility>
#include <vector>

#include "quorate/object/codec.h"
#include "quorate/storage/dictionaries.h"
#include "quorate/storage/shard_store.h"
#include "quorate/storage/stored_object.h"

#include "storage/portion_load.h"

namespace quorate::storage {
namespace {

constexpr size_t kCellsMax = 256;

struct Digesting {
  const object::ActorTable actors;
  const CollectionContext context;
  const std::shared_ptr<const DictionarySet> dictionaries;

  Digesting(const CollectionContext& of, std::shared_ptr<const DictionarySet> with)
      : actors(of.actors), context{of.hash_seed, actors}, dictionaries(std::move(with)) {}
  uint64_t digest(const EntryState& state) const {
    if (state.form != Form::collection) return digest_of(state, actors);
    // A row that needs a newer dictionary is newer than the walk, which then reads it again.
    if (state.compressed && !dictionaries->can_expand(state)) return 0;
    std::string scratch;
    const auto elements = Collection::decode(dictionaries->plain(state, scratch).payload, context);
    return elements != nullptr ? elements->digest() : 0;
  }
  // Leaves names and digests of what was there.
  void operator()(ColdResult& result) const {
    std::string shown;
    object::ByteWriter out(shown);
    const bool readable = visit_row(result.row, [&](const RowEntry& of) {
      out.sized(of.key);
      out.fixed64(digest(of.state));
    });
    if (!readable) result.kind = ColdResult::Kind::damaged;
    result.row = std::move(shown);
  }
};

}  // namespace

void ShardStore::load_portion(uint16_t slot, uint16_t db, uint64_t from, PortionLoaded done) {
  if (!table_.has_database(db) || std::as_const(table_).counts(db, slot).cold == 0) {
    return done(Portion{});
  }
  std::make_shared<PortionLoad>(*this, RowKey{slot, db, from}, std::move(done))->start();
}

// Whether a row that cannot be read is missed: what is in memory is newer.
bool ShardStore::misses(const RowKey& row) {
  const SlotCounts& counts = std::as_const(table_).counts(row.db, row.slot);
  const bool covered = !counts.rows_shared && table_.has_hash({{}, row.hash, row.slot, row.db});
  if (covered || counts.cold == 0) return false;
  note_damaged_row(row.slot);
  return true;
}

void ShardStore::sum_portion(uint16_t slot, uint16_t db, uint64_t from, PortionSummed done) {
  const RowKey at{slot, db, from};
  if (std::as_const(table_).counts(db, slot).cold == 0) return done(sum_up(at, {}, false));
  pin(slot);
  cold_reader_.scan(
      at, PortionLoad::kRowsMax, PortionLoad::kBytesMax, loop_,
      [this, at, commits = commits_, done = std::move(done)](const std::vector<ColdResult>& rows,
                                                             bool more) mutable {
        // Else a row may have been erased meanwhile, and its tombstone forgotten.
        const bool same = commits == commits_;
        same ? done(sum_up(at, rows, more)) : sum_portion(at.slot, at.db, at.hash, std::move(done));
        unpin(at.slot);
      },
      [digesting = std::make_shared<const Digesting>(collections_, dictionaries_)](
          ColdResult& row) { (*digesting)(row); });
}

runtime::Result<ShardStore::PortionSum> ShardStore::sum_up(const RowKey& from,
                                                           const std::vector<ColdResult>& rows,
                                                           bool more) {
  PortionSum sum;
  const auto add = [&](uint64_t digest) {
    sum.digest += digest;
    sum.keys += digest != 0 ? 1 : 0;
  };
  if (more) sum.end = rows.back().key.hash + 1;
  size_t cells = 0;
  uint64_t last = 0;
  std::as_const(table_).visit_slot(from.db, from.slot, from.hash,
                                   [&](uint64_t hash, const Entry* entry) {
                                     if (sum.end && hash >= *sum.end) return false;
                                     if (cells++ >= kCellsMax && hash != last) {
                                       sum.end = hash;
                                       return false;
                                     }
                                     last = hash;
                                     add(digest_of(*entry));
                                     return true;
                                   });
  for (const ColdResult& row : rows) {
    if (sum.end && row.key.hash >= *sum.end) break;
    if (row.kind == ColdResult::Kind::failed ||
        (row.kind == ColdResult::Kind::damaged && misses(row.key))) {
      return runtime::fail("a row cannot be read");
    }
    object::ByteReader in(row.row);
    while (in.remaining() > 0 && in.ok()) {
      const object::Key key{in.sized(), row.key.hash, from.slot, from.db};
      const uint64_t digest = in.fixed64();
      if (is_cold(key) && find(key) == nullptr) add(digest);
    }
  }
  return sum;
}

}  // namespace quorate::storage
