// StaleKeys: removes the local keys that another replica has removed and keeps no tombstone of.
//
// A tombstone is reaped once every member has it on disk. A member that later starts from an older
// copy of its directory has the key again, and no message says that it was removed. So before a
// replica adopts the clock of a source, it looks for keys that the source did not send: those of
// their versions that the clock covers were removed there (docs/merging.md, "When a clock may
// join").
//
// A row that the source's disk has lost looks the same. So before the first removal the other
// replicas are asked as witnesses: a key stays if one of them has the source's clock and the key.
// One object serves one pull of one slot. Thread: the shard's.
#pragma once

#include <boost/unordered/unordered_flat_set.hpp>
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

namespace quorate::repair {

class StaleKeys : public std::enable_shared_from_this<StaleKeys> {
 public:
  // Receives the number of keys that had stale versions.
  using Done = std::move_only_function<void(runtime::Result<size_t>)>;

  // `covers` is the clock to be adopted from `source`. REQUIRES: the parts outlive this.
  StaleKeys(const RepairParts& parts, uint16_t slot, const object::NodeId& source,
            object::CausalContext covers);

  // Notes the keys of a page that the source has sent. False if the page is malformed.
  [[nodiscard]] bool note(std::string_view changes) { return note(changes, Keys::all); }
  // REQUIRES: all pages were noted and applied; a shared_ptr owns this.
  void remove(std::vector<object::NodeId> witnesses, Done done);

 private:
  // A key is covered if `covers_` has its latest change.
  enum class Keys : uint8_t { all, live_and_covered };
  bool note(std::string_view changes, Keys which);
  void ask_witness(const FetchQuestion& request);
  void witness_responded(bool first_page, cluster::PeerCalls::Answer response);
  void load_next();
  void scan(std::optional<uint64_t> portion_end);
  void add_removal(const object::Key& key);
  void apply_removals();

  const RepairParts& parts_;
  const uint16_t slot_;
  const object::NodeId source_;
  const object::CausalContext covers_;
  boost::unordered_flat_set<uint64_t> sent_;  // hashes of database and key
  std::vector<object::NodeId> witnesses_;     // that have not been asked yet
  Cursor at_;
  object::ChangeWriter removals_;
  size_t removed_ = 0;
  Done done_;
};

}  // namespace quorate::repair
