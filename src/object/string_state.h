// A StringState summarises the versions of a string: which one wins, and which increments are added
// to it. It implements the formula of counter.h for reads, increments and rewrites.
#pragma once

#include <algorithm>
#include <expected>
#include <optional>

#include "quorate/object/baseline.h"
#include "quorate/object/counter.h"
#include "quorate/object/object.h"

namespace quorate::object {

// Returns the later of two expiries, of which 0 means never.
inline uint64_t longer(uint64_t a_ms, uint64_t b_ms) {
  return a_ms == 0 || b_ms == 0 ? 0 : std::max(a_ms, b_ms);
}

struct StringState {
  const Version* winner = nullptr;
  Totals erased;                    // from all versions
  Totals absorbed;                  // from the winner
  Totals latest;                    // each actor's latest total in any version or baseline
  bool counted = false;             // whether any increment is neither erased nor absorbed
  uint64_t repeated_expiry_ms = 0;  // the longest expiry among the contributions

  static StringState of(const Object& object, const ActorTable& actors);

  [[nodiscard]] bool exists() const { return winner != nullptr || counted; }
  // Returns the expiry without regard to the winner's siblings, or 0 if there is no value.
  [[nodiscard]] uint64_t expiry_ms() const {
    if (winner != nullptr) return winner->expiry_ms;
    return counted ? repeated_expiry_ms : 0;
  }

  // Returns the winner plus the increments, or 0 if there are neither. The winner must be an
  // integer, unless `fractional` is set or the counter has fractional increments.
  [[nodiscard]] std::expected<Decimal, CounterError> sum(bool fractional = false) const;
  // The same, if that reads as an integer.
  [[nodiscard]] std::expected<int64_t, CounterError> value() const;

 private:
  // Returns the totals that are erased or already included in the winner.
  [[nodiscard]] Totals accounted() const;
};

// Returns all totals in the string's versions and baselines, for a write that erases them.
[[nodiscard]] Totals all_totals(const Object& object);

void supersede_amendments(const Object& object, Delta& delta);

}  // namespace quorate::object
