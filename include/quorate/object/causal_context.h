// A causal context is a set of dots, stored as a version vector plus detached dots, as in a dotted
// version vector (docs/internals/merging.md).
//
// A CausalContext stores maximal runs of consecutive dots, ordered by (actor, n). An actor's run
// that starts at 1 is its entry in the version vector, and its other runs are detached dots. It
// stores runs rather than single dots because a slot clock that misses one dot of an actor may
// collect millions above it. Runs never touch, so each set has one representation and == compares
// sets. One actor without gaps needs no allocation.
//
// REQUIRES everywhere: 1 <= n <= Dot::kMaxN. Thread: values, no shared state.
#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/object/codec.h"
#include "quorate/object/dot.h"
#include "quorate/runtime/error.h"

namespace quorate::object {

class CausalContext {
 public:
  // All dots of `actor` from `first` to `last`, both included.
  struct Run {
    ActorId actor{};
    uint64_t first = 0;
    uint64_t last = 0;

    friend bool operator==(const Run&, const Run&) = default;
  };
  using Runs = boost::container::small_vector<Run, 2>;

  // These are defined out of line, because the code of small_vector for them is large.
  CausalContext() = default;
  CausalContext(const CausalContext& other);
  CausalContext(CausalContext&& other) noexcept;
  CausalContext& operator=(const CausalContext& other);
  CausalContext& operator=(CausalContext&& other) noexcept;
  ~CausalContext() = default;

  CausalContext(std::initializer_list<Dot> dots) {
    for (const Dot dot : dots) add(dot);
  }

  // Returns all dots of dot.actor from 1 to dot.n, or the empty set for n == 0.
  static CausalContext up_to(Dot dot) {
    CausalContext all;
    if (dot.n != 0) all.runs_.push_back(Run{dot.actor, 1, dot.n});
    return all;
  }

  // The runs may be in any order. REQUIRES: they do not overlap.
  static CausalContext of(std::vector<Run> runs);

  void add(Dot dot) {
    if (!runs_.empty()) [[likely]] {
      Run& run = runs_.back();
      if (run.actor == dot.actor && dot.n >= run.first && dot.n <= run.last + 1) [[likely]] {
        run.last = dot.n > run.last ? dot.n : run.last;
        return;
      }
    }
    add_anywhere(dot);
  }

  // Adds all dots of the run. This is fast if it sorts after all existing runs.
  void add_run(const Run& run);

  [[nodiscard]] bool covers(Dot dot) const {
    if (runs_.size() == 1) [[likely]] {
      const Run& run = runs_.front();
      return run.actor == dot.actor && dot.n >= run.first && dot.n <= run.last;
    }
    return !runs_.empty() && covers_anywhere(dot);
  }

  // Whether this context covers every dot of `other`.
  [[nodiscard]] bool covers(const CausalContext& other) const;

  void join(const CausalContext& other);

  // The dots that `other` does not cover.
  [[nodiscard]] CausalContext without(const CausalContext& other) const;

  // The highest n of `actor` here, 0 if there is none.
  [[nodiscard]] uint64_t last(ActorId actor) const;

  [[nodiscard]] bool empty() const { return runs_.empty(); }
  [[nodiscard]] const Runs& runs() const& { return runs_; }
  const Runs& runs() const&& = delete;  // a loop over a temporary would dangle

  friend bool operator==(const CausalContext&, const CausalContext&) = default;

  // Writes a format byte and then the body. decode() rejects anything that encode() cannot produce.
  void encode(std::string& out) const;
  static runtime::Result<CausalContext> decode(std::string_view bytes);

  // These omit the format byte, for use inside a larger structure that has its own.
  void write_to(ByteWriter& out) const;
  static CausalContext read_from(ByteReader& in);

 private:
  void add_anywhere(Dot dot);
  [[nodiscard]] bool covers_anywhere(Dot dot) const;
  void append(const Run& run);

  Runs runs_;
};

// A SlotClock is a node's version vector for one slot: the exact set of dots that it has applied.
// It also issues the node's new dots.
//
// The clock covers a dot only when that dot's delta was applied here. It is not enough that an
// applied delta supersedes the dot: the superseded delta may itself supersede a version that is
// still visible here, and it would never be requested again. For example, a:1 is here, a:2 replaced
// it, a:3 replaced a:2, and a:3 arrives first. If a:2 were covered, a:1 would stay forever.
class SlotClock {
 public:
  SlotClock() = default;
  explicit SlotClock(CausalContext have) : have_(std::move(have)) {}

  // Returns a new dot of `actor`. The clock covers it only after add() reports that its delta was
  // applied. REQUIRES: this process is the only one that writes as `actor`.
  Dot issue(ActorId actor) {
    const uint64_t before = issued_.actor == actor ? issued_.n : 0;
    const uint64_t have = have_.last(actor);
    issued_ = Dot{actor, (before > have ? before : have) + 1};
    return issued_;
  }

  void add(Dot dot) { have_.add(dot); }
  void join(const CausalContext& dots) { have_.join(dots); }

  [[nodiscard]] bool covers(Dot dot) const { return have_.covers(dot); }
  [[nodiscard]] bool covers(const CausalContext& dots) const { return have_.covers(dots); }
  [[nodiscard]] const CausalContext& have() const { return have_; }

  friend bool operator==(const SlotClock& a, const SlotClock& b) { return a.have_ == b.have_; }

 private:
  CausalContext have_;
  Dot issued_;
};

}  // namespace quorate::object
