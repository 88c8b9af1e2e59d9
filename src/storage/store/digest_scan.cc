#include "quorate/storage/store/digest_scan.h"

#include <algorithm>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "quorate/object/codec.h"
#include "quorate/storage/compression/dictionaries.h"
#include "quorate/storage/store/portion_load.h"
#include "quorate/storage/value/key_digest.h"
#include "quorate/storage/value/stored_object.h"

#include "storage/store/checkpoints/checkpointer.h"
#include "storage/store/checkpoints/segment_rows.h"

namespace quorate::storage {
namespace {

// The limit on a portion's resident keys, and also on its rows. Visible values are compared in the
// background, so their portions are smaller, to keep turns short.
size_t portion_keys(DigestScan::Of what) { return what == DigestScan::Of::shown ? 256 : 2048; }

uint64_t digest_as(DigestScan::Of what, uint16_t db, std::string_view name, const EntryState& state,
                   const object::ActorTable& actors) {
  return what == DigestScan::Of::shown ? digest_of(state, actors)
                                       : key_digest(db, name, state, actors);
}

struct Digesting {
  const object::ActorTable actors;
  const CollectionContext context;
  const std::shared_ptr<const DictionarySet> dictionaries;
  const DigestScan::Of what;

  Digesting(const CollectionContext& of, std::shared_ptr<const DictionarySet> with,
            DigestScan::Of its_what)
      : actors(of.actors), context{actors}, dictionaries(std::move(with)), what(its_what) {}
  std::optional<uint64_t> digest(uint16_t db, std::string_view name, EntryState state) const {
    if (state.form != Form::collection) return digest_as(what, db, name, state, actors);
    if (const auto head = segment_head_of(state)) {
      return what == DigestScan::Of::shown ? head->shown_digest
                                           : key_digest(db, name, head->versions_digest);
    }
    // A row that needs a newer dictionary is newer than the walk, which then reads it again.
    if (state.compressed && !dictionaries->can_decompress(state)) return std::nullopt;
    std::string scratch;
    const auto elements = Collection::decode(dictionaries->plain(state, scratch).payload, context);
    if (elements == nullptr) return std::nullopt;
    state.collection = elements.get();
    return digest_as(what, db, name, state, actors);
  }
  // Replaces the row by the name, digest and visibility of each of its keys.
  void operator()(ColdResult& result) const {
    std::string shown;
    object::ByteWriter out(shown);
    bool readable = true;
    const bool whole = visit_row(result.row, [&](const RowEntry& of) {
      const auto key = digest(result.key.db, of.key, of.state);
      readable = readable && key.has_value();
      if (!key) return;
      out.sized(of.key);
      out.fixed64(*key);
      out.byte(of.state.form != Form::tombstone ? 1 : 0);
    });
    if (!whole || !readable) result.kind = ColdResult::Kind::damaged;
    result.row = std::move(shown);
  }
};

}  // namespace

void DigestScan::read(ShardStore& store, const RowKey& from, Of what, Done done) {
  if (store.table().counts(from.db, from.slot).cold == 0) {
    return done(join(store, from, what, {}, false));
  }
  store.pins().pin(from.slot);
  store.cold_reader().scan(
      from, portion_keys(what), Portion::kBytesMax, store.core().loop(),
      [&store, from, what, commits = store.workers().checkpointer->commits(),
       done = std::move(done)](const std::vector<ColdResult>& rows, bool more) mutable {
        // A commit in between may have erased a row and its tombstone, so the scan is repeated.
        const bool same = commits == store.workers().checkpointer->commits();
        if (same) {
          done(join(store, from, what, rows, more));
        } else {
          read(store, from, what, std::move(done));
        }
        store.pins().unpin(from.slot);
      },
      [digesting = std::make_shared<const Digesting>(store.core().collection_context(),
                                                     store.core().values().dictionaries(), what)](
          ColdResult& row, auto&) { (*digesting)(row); });
}

// Combines the digests of the resident keys with those of the cold keys in `rows`.
runtime::Result<PortionDigests> DigestScan::join(ShardStore& store, const RowKey& from, Of what,
                                                 const std::vector<ColdResult>& rows, bool more) {
  PortionDigests portion;
  if (more) portion.end = rows.back().key.hash + 1;
  size_t work = 0;
  std::string scratch;
  store.table().visit_slot(from.db, from.slot, from.hash, [&](uint64_t hash, const Entry* entry) {
    if (portion.end && hash >= *portion.end) return false;
    if (work++ >= portion_keys(what) && hash != portion.keys.back().hash) {
      portion.end = hash;
      return false;
    }
    const EntryState state =
        entry->packed() ? store.core().values().dictionaries()->plain(entry->state(), scratch)
                        : entry->state();
    const uint64_t digest = digest_as(what, from.db, entry->key(), state, store.core().actors());
    portion.keys.push_back({hash, digest, state.form != Form::tombstone});
    return true;
  });
  const auto resident = std::ssize(portion.keys);
  for (const ColdResult& row : rows) {
    if (portion.end && row.key.hash >= *portion.end) break;
    if (row.kind == ColdResult::Kind::failed) return std::unexpected(row.error);
    if (row.kind == ColdResult::Kind::damaged) {
      portion.damaged = store.damage().note_if_needed(row.key) || portion.damaged;
      continue;
    }
    object::ByteReader in(row.row);
    while (in.remaining() > 0 && in.ok()) {
      const object::Key key{in.sized(), row.key.hash, from.slot, from.db};
      const DigestedKey cold{key.hash, in.fixed64(), in.byte() != 0};
      if (store.core().is_cold(key) && store.find(key) == nullptr) portion.keys.push_back(cold);
    }
  }
  std::ranges::inplace_merge(portion.keys, portion.keys.begin() + resident, {}, &DigestedKey::hash);
  return portion;
}

}  // namespace quorate::storage
