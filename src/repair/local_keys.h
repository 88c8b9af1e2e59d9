// LocalKeys: the requester's keys of a slot during a walk, and what the walk has shown of each.
//
// A key is *confirmed* when the source has sent its state, or a digest equal to the local one. A
// live key that is still unconfirmed after the last page does not exist at the source (StaleKeys).
//
// A change that the walk's clock covers may still arrive by another way. It makes its key *late*,
// unless the source has sent the key's state: an equal digest no longer holds, and the change that
// supersedes this one would be ignored once the clock is adopted. So a late key is fetched by name
// first (docs/internals/merging.md, "When a clock may join").
//
// Takes about 30 bytes for each key. Thread: the shard's.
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

// Calls `visit` with each change of a batch that is of a key. Payloads are not translated, and the
// dots are in indices of `handles`. Returns false if the batch is malformed.
using VisitKeyChange = std::function<void(const object::Change&,
                                          std::span<const std::optional<object::ActorId>> handles)>;
bool visit_key_changes(std::string_view batch, const object::ActorTable& actors,
                       const VisitKeyChange& visit);

// Whether a change of a key has dots of `context` that the store's clock does not cover yet. Only
// these count as late, so that repetitions come to an end under any load.
bool brings_dots_of(const object::CausalContext& context, const object::Change& change,
                    const storage::ShardStore& store);

class LocalKeys : public std::enable_shared_from_this<LocalKeys> {
 public:
  using Listed = std::move_only_function<void(runtime::Status)>;

  // `covers` is the clock that the source has noted. REQUIRES: the parts outlive this.
  LocalKeys(const RepairParts& parts, uint16_t slot, object::CausalContext covers);
  const object::CausalContext& covers() const { return covers_; }

  // Reads the digests of the local keys; cold ones stay on disk. REQUIRES: a shared_ptr owns this,
  // and will_apply() is told of every change from now on.
  void list(Listed done);
  void will_apply(const object::Change& change);

  // Confirms the keys that have one of the source's digests. Returns the tags of the other digests,
  // ascending.
  std::vector<uint16_t> compare(std::span<const uint64_t> digests);
  // Confirms the keys of a page that is about to be applied. False if it is malformed.
  [[nodiscard]] bool note_sent(std::string_view changes);
  // These keys were not applied after all.
  void note_lost(std::string_view changes);

  // Returns as many late keys as fit a request. They are unconfirmed from now on.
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
