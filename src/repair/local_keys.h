// LocalKeys tracks the requester's keys of one slot during a walk, the full anti-entropy pass over
// a slot (slot_source.h). It records what the walk has shown about each key.
//
// A key is *confirmed* when the source has sent its state, or a digest equal to the local one. A
// live key that is still unconfirmed after the last page does not exist at the source (StaleKeys).
//
// A change that the walk's clock covers may still arrive by another path. It makes its key *late*,
// unless the source has sent the key's state. The earlier digest match is then out of date, and the
// change that supersedes this one would be ignored once the clock is adopted. So a late key is
// fetched by name first (docs/internals/merging.md, "Adopting a slot clock").
//
// It uses about 30 bytes for each key. Thread: the shard's.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <boost/unordered/unordered_flat_set.hpp>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "quorate/object/change.h"
#include "quorate/repair/replica_access.h"
#include "quorate/repair/slot_messages.h"
#include "quorate/storage/store/digest_scan.h"

namespace quorate::repair {

// visit_key_changes() calls `visit` for each change in a batch, except flushes. Payloads are not
// translated, and the actors of dots are indices into `handles`. It returns false if the batch is
// malformed.
using VisitKeyChange = std::function<void(const object::Change&,
                                          std::span<const std::optional<object::ActorId>> handles)>;
bool visit_key_changes(std::string_view batch, const object::ActorTable& actors,
                       const VisitKeyChange& visit);

// Whether a key's change has dots in `context` that the store's slot clock does not cover yet. Only
// such changes count as late, so that refetching terminates under any load.
bool brings_dots_of(const object::CausalContext& context, const object::Change& change,
                    const storage::ShardStore& store);

// Advances the cursor past the databases without keys in the slot. Returns false if none is left.
bool skip_empty_databases(const storage::ShardStore& store, uint16_t slot, Cursor& at);

class LocalKeys : public std::enable_shared_from_this<LocalKeys> {
 public:
  using Listed = std::move_only_function<void(runtime::Status)>;

  // `covers` is the source's slot clock at the start of the walk.
  // REQUIRES: `parts` outlives this object.
  LocalKeys(const RepairParts& parts, uint16_t slot, object::CausalContext covers);
  const object::CausalContext& covers() const { return covers_; }

  // Reads the digests of the local keys, without loading cold keys.
  // REQUIRES: a shared_ptr owns this object, and will_apply() gets every change from now on.
  void list(Listed done);
  void will_apply(const object::Change& change);

  // Confirms the keys that match one of the source's digests. Returns the name tags of the other
  // digests, in ascending order.
  std::vector<uint16_t> compare(std::span<const uint64_t> digests);
  // Confirms the keys of a page that is about to be applied. Returns false if it is malformed.
  [[nodiscard]] bool note_sent(std::string_view changes);
  // Reverses note_sent() for a page that could not be applied. Its keys become late.
  void note_lost(std::string_view changes);

  // Returns as many late keys as fit into one request, and marks them as unconfirmed.
  std::vector<KeyName> take_late();
  bool all_confirmed() const { return unconfirmed_.empty(); }
  bool is_unconfirmed(uint16_t db, uint64_t hash) const;
  void confirm(uint16_t db, std::string_view name);
  void confirm_all() { unconfirmed_.clear(); }

 private:
  uint64_t id_of(uint16_t db, std::string_view name) const;
  void list_portion();
  void add(const storage::PortionDigests& portion);

  const RepairParts& parts_;
  const uint16_t slot_;
  const object::CausalContext covers_;
  Cursor at_;
  Listed listed_;
  // A key's id is a hash of its database and name.
  boost::unordered_flat_map<uint64_t, uint64_t> ids_;  // by digest
  boost::unordered_flat_set<uint64_t> unconfirmed_, sent_;
  boost::unordered_flat_map<uint64_t, KeyName> late_;
};

}  // namespace quorate::repair
