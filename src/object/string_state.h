// A StringState summarises the versions of a string: which one wins, and which increments are added
// to it. It implements the formula of counter.h for reads, increments and rewrites.
#pragma once

#include <expected>
#include <optional>

#include "quorate/object/baseline.h"
#include "quorate/object/counter.h"
#include "quorate/object/object.h"

namespace quorate::object {

struct StringState {
  const Version* winner = nullptr;
  Totals erased;         // from all versions
  Totals absorbed;       // from the winner
  Totals latest;         // each actor's latest total in any version or baseline
  bool counted = false;  // whether any increment is neither erased nor absorbed

  static StringState of(const Object& object, const ActorTable& actors);

  [[nodiscard]] bool exists() const { return winner != nullptr || counted; }

  // Returns the winner plus the increments, or 0 if there are neither.
  [[nodiscard]] std::expected<int64_t, CounterError> value() const;

 private:
  // Returns the totals that are erased or already included in the winner.
  [[nodiscard]] Totals accounted() const;
};

// Returns all totals in the string's versions and baselines, for a write that erases them.
[[nodiscard]] Totals all_totals(const Object& object);

}  // namespace quorate::object
