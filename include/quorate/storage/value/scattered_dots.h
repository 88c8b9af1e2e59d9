// ScatteredDots: a causal context with many gaps, which takes dots in any order.
//
// A slot that is fetched gives its keys in the order of storage, so that half of its dots stand
// alone for a while. A CausalContext, which is quick for the few runs that there are otherwise,
// would move all behind each. Thread: values, no shared state.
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

  // Removes the first runs, as long as is_known(run). True if none is left.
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
  std::map<object::Dot, uint64_t> runs_;  // first dot, last n; they never touch
};

}  // namespace quorate::storage
