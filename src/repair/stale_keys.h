// StaleKeys removes local keys that another replica has removed and no longer has a tombstone for.
// This prevents deleted keys from being resurrected.
//
// A tombstone is purged once every member has it on disk. A member that later starts from an older
// copy of its directory has the key again, and no message says that it was removed. So before a
// replica adopts the slot clock of a source, it checks the keys that the walk has not confirmed
// (LocalKeys). Their versions that the clock covers were removed at the source
// (docs/internals/merging.md, "Adopting a slot clock").
//
// A row that the source's disk has lost looks the same. So before each removal the other replicas
// are queried as witnesses: a key stays if one of them covers the source's clock and has the key.
// One object serves one pull of one slot. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "quorate/cluster/peer_calls.h"
#include "quorate/object/change.h"
#include "quorate/repair/replica_access.h"
#include "quorate/repair/slot_messages.h"

#include "repair/local_keys.h"
#include "repair/page_fetcher.h"

namespace quorate::repair {

class StaleKeys : public std::enable_shared_from_this<StaleKeys> {
 public:
  // Receives the number of keys that had stale versions.
  using Done = std::move_only_function<void(runtime::Result<size_t>)>;

  // REQUIRES: `parts` and `fetcher` outlive this object.
  StaleKeys(const RepairParts& parts, PageFetcher& fetcher, uint16_t slot,
            const object::NodeId& source, std::shared_ptr<LocalKeys> keys);

  // Removes the stale keys. Afterwards no key is unconfirmed.
  // REQUIRES: all pages have been applied, and a shared_ptr owns this object.
  void remove(std::vector<object::NodeId> witnesses, Done done);

 private:
  void load_next();
  void scan(std::optional<uint64_t> portion_end);
  void add_removal(const object::Key& key);
  bool is_stale(const object::Change& removal) const;
  void query_next_witness();
  void query_witness(const FetchRequest& request);
  void witness_responded(FetchRequest request, cluster::PeerCalls::Response response);
  bool note_witnessed(std::string_view changes);
  void apply_removals();

  const RepairParts& parts_;
  PageFetcher& fetcher_;
  const uint16_t slot_;
  const object::NodeId source_;
  const std::shared_ptr<LocalKeys> keys_;
  std::vector<object::NodeId> witnesses_;
  size_t witness_ = 0;  // index of the witness that is being queried about removals_
  Cursor at_;
  std::vector<std::unique_ptr<object::OwnedChange>> removals_;  // candidates from the last scan
  size_t removed_ = 0;
  Done done_;
};

}  // namespace quorate::repair
