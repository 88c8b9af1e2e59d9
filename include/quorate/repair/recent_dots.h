// RecentDots maps the dots of a shard's latest changes to their keys. A replica that lacks only a
// few of those changes can then be sent just those keys (docs/internals/anti-entropy.md).
//
// It is a bounded ring buffer that overwrites its oldest entry. An entry never becomes wrong, and a
// missing entry implies nothing. No memory is allocated before the first entry. Thread: the
// shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "quorate/object/causal_context.h"
#include "quorate/object/change.h"
#include "quorate/object/key.h"

namespace quorate::repair {

class RecentDots {
 public:
  static constexpr size_t kCapacity = 65'536;

  explicit RecentDots(size_t capacity = kCapacity) : capacity_(capacity) {}

  // Identifies the key of a change. For a flush, only the slot matters.
  struct Place {
    uint16_t db = 0;
    uint64_t hash = 0;

    friend auto operator<=>(const Place&, const Place&) = default;
  };
  // `hash` is the hash of the change's key.
  void add(const object::Change& change, uint64_t hash);

  // Returns the keys that these dots changed, without duplicates, or nullopt if one of the dots is
  // unknown. Flushes contribute no keys.
  std::optional<std::vector<Place>> find(uint16_t slot, const object::CausalContext& dots) const;

 private:
  // The fields of the dot and the place are separate, because those structs have padding.
  struct Entry {
    uint64_t n = 0;
    uint64_t hash = 0;
    object::ActorId actor{};
    mutable uint32_t before = 0;  // the number of the slot's previous entry, set by link()
    uint16_t db = 0, slot = 0;
    bool flush = false;

    object::Dot dot() const { return {actor, n}; }
  };

  const Entry* find(uint32_t number) const {  // Returns null if the entry has been overwritten.
    const bool known = number != 0 && added_ - number < entries_.size();
    return known ? &entries_[number % capacity_] : nullptr;
  }

  // Links the entries added since the last call into the lists of their slots. find() does this,
  // because it is rare and linking in add() would cost every change a cache miss.
  void link() const;

  const size_t capacity_;
  std::vector<Entry> entries_;          // indexed by entry number modulo capacity_
  mutable std::vector<uint32_t> last_;  // the number of each slot's last linked entry
  uint32_t added_ = 0;                  // the number of the newest entry
  mutable uint32_t linked_ = 0;         // the number of the newest linked entry
};

}  // namespace quorate::repair
