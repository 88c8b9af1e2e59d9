// This file defines the counter data that versions carry: each actor's running total, and the
// baseline, which lists the totals that a value already accounts for. counter.h explains the CRDT.
//
// A total belongs to one actor and key. It is the sum of the actor's increments from dot number
// `since` on, and is stamped with the dot of the last one. Totals are ordered by that dot and never
// by value, because DECR lowers the value. An actor starts a new total when all its earlier
// increments were erased. The magnitude of a total is at most kMaxTotal. Encodings are canonical,
// and decoding rejects any other. Thread: values, no shared state.
#pragma once

#include <boost/container/small_vector.hpp>
#include <optional>
#include <string_view>

#include "quorate/object/blob.h"
#include "quorate/object/codec.h"
#include "quorate/object/decimal.h"
#include "quorate/object/dot.h"
#include "quorate/object/version.h"

namespace quorate::object {

// Far above what 64-bit increments reach, far below where a sum of them could overflow.
inline constexpr Int128 kMaxTotal = Int128{1} << 100;

struct ActorTotal {
  Dot dot;  // the last increment included
  Int128 total = 0;
  uint64_t since = 0;  // the n of the first increment included; 0 means all of them
  // This is set once the total includes a fractional increment. It is Decimal::fraction.
  std::optional<Int128> fraction = {};

  [[nodiscard]] Decimal sum() const { return {total, fraction.value_or(0)}; }
  // Returns the part of the total that `accounted`, which may be null, does not already include.
  [[nodiscard]] Decimal beyond(const ActorTotal* accounted) const {
    return accounted == nullptr || accounted->dot.n < since ? sum() : sum() - accounted->sum();
  }

  friend bool operator==(const ActorTotal&, const ActorTotal&) = default;
};

// At most one total per actor, ascending by actor.
class Totals {
 public:
  using Items = boost::container::small_vector<ActorTotal, 1>;

  // Stores `item` unless a later total of its actor is already stored.
  void raise(const ActorTotal& item);
  void join(const Totals& other);

  // Returns the totals that are later than the same actor's total in `other`.
  [[nodiscard]] Totals later_than(const Totals& other) const;

  // Null if the actor has none.
  [[nodiscard]] const ActorTotal* find(ActorId actor) const;

  [[nodiscard]] bool empty() const { return items_.empty(); }
  [[nodiscard]] const Items& items() const& { return items_; }
  const Items& items() const&& = delete;  // a loop over it would dangle

  [[nodiscard]] bool has_fractions() const;

  void write_to(ByteWriter& out, uint8_t format) const;
  // REQUIRES: empty().
  void read_from(ByteReader& in, uint8_t format);

 private:
  Items items_;
};

struct Baseline {
  Totals erased;    // overwritten or deleted: these increments no longer count in any value
  Totals absorbed;  // contained in this version's own integer (EXPIRE of a counter)

  // Returns empty bytes if both sets of totals are empty.
  [[nodiscard]] BlobRef encode() const;
  static std::optional<Baseline> decode(std::string_view bytes);
};

// These encode and decode the payload of a Kind::counter version. The dot is the version's own.
[[nodiscard]] BlobRef encode_total(const ActorTotal& item);
[[nodiscard]] std::optional<ActorTotal> total_of(const Version& version);

}  // namespace quorate::object
