// ScatteredDots is a causal context that stays fast when it has many gaps and dots arrive in any
// order.
//
// A slot that is fetched from a replica arrives in storage order, so for a while half of its dots
// are isolated. CausalContext is a sorted vector that is optimised for a few runs, and would shift
// all later runs on each insertion. Thread: values, no shared state.
#pragma once

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <map>

#include "quorate/object/causal_context.h"
#include "quorate/object/dot.h"

namespace quorate::storage {

class ScatteredDots {
 public:
  using Run = object::CausalContext::Run;

  ScatteredDots() = default;
  explicit ScatteredDots(const object::CausalContext& dots) { join(dots); }

  void join(const object::CausalContext& dots) {
    for (const Run& run : dots.runs()) add(run);
  }

  void add(Run run) {
    auto next = runs_.upper_bound({run.actor, run.first});
    if (next != runs_.begin()) {
      const auto before = std::prev(next);
      if (before->first.actor == run.actor && before->second + 1 >= run.first) {
        run.first = before->first.n;
        next = before;
      }
    }
    while (next != runs_.end() && next->first.actor == run.actor && next->first.n <= run.last + 1) {
      run.last = std::max(run.last, next->second);
      next = runs_.erase(next);
    }
    runs_.emplace_hint(next, object::Dot{run.actor, run.first}, run.last);
  }

  [[nodiscard]] bool covers(const Run& run) const {
    const auto next = runs_.upper_bound({run.actor, run.first});
    if (next == runs_.begin()) return false;
    const auto& [first, last] = *std::prev(next);
    return first.actor == run.actor && last >= run.last;
  }

  // Removes runs from the front while is_known(run) is true. Returns true if none is left.
  template <class IsKnown>
  bool drop_while(IsKnown&& is_known) {
    for (auto at = runs_.begin(); at != runs_.end(); at = runs_.erase(at)) {
      if (!is_known(Run{at->first.actor, at->first.n, at->second})) return false;
    }
    return true;
  }

  [[nodiscard]] size_t runs() const { return runs_.size(); }

  [[nodiscard]] object::CausalContext context() const {
    object::CausalContext all;
    for (const auto& [first, last] : runs_) all.add_run({first.actor, first.n, last});
    return all;
  }

 private:
  std::map<object::Dot, uint64_t> runs_;  // maps a run's first dot to its last n; runs never touch
};

}  // namespace quorate::storage
