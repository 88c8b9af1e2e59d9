// SlotClocks holds the slot clock of each slot of a shard. A slot clock is a version vector that
// may have gaps: it covers exactly the dots whose changes this node has.
//
// The node's own dots of a slot have no gaps and grow with each write, so only the newest number is
// kept, in an array. The dots of other actors are in a causal context beside it. Invariant: no dot
// is issued twice; after a start, the numbers continue from the saved clock. Thread: the shard's.
// See docs/internals/merging.md.
#pragma once

#include <algorithm>
#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <vector>

#include "quorate/object/causal_context.h"
#include "quorate/object/dot.h"
#include "quorate/storage/table/table_run.h"
#include "quorate/storage/value/scattered_dots.h"

namespace quorate::storage {

class SlotClocks {
 public:
  using Run = object::CausalContext::Run;

  SlotClocks(unsigned shard, unsigned shards, object::ActorId actor)
      : shards_(shards),
        actor_(actor),
        own_((16384 - shard + shards - 1) / shards),
        saved_(own_.size()),
        others_(own_.size()),
        others_changed_(own_.size()) {}

  object::Dot issue(uint16_t slot) { return {actor_, ++own_[slot / shards_]}; }

  // Prefetches what a change of the slot reads and writes.
  void prefetch(uint16_t slot, bool replicated) const {
    runtime::prefetch_lines(&own_[slot / shards_], 1);
    if (replicated) runtime::prefetch_lines(&others_[slot / shards_], 2);
  }

  // A snapshot of a slot's clock, for roll_back().
  struct Mark {
    uint64_t own = 0, forgotten = 0;
    object::CausalContext others;
  };
  Mark mark(uint16_t slot) const {
    const ScatteredDots* const scattered = scattered_of(slot);
    return {own_[slot / shards_], forgotten(slot),
            scattered != nullptr ? scattered->context() : others_[slot / shards_]};
  }
  // Resets the clock to the mark. Dots that were issued since are not issued again, and may be
  // added later like those of other actors.
  void roll_back(uint16_t slot, const Mark& to) {
    const uint64_t issued = own_[slot / shards_];
    set_forgotten(slot, to.forgotten);
    if (issued == to.own && others_[slot / shards_] == to.others) return;
    others_[slot / shards_] = to.others;
    scattered_.erase(slot);
    others_changed_[slot / shards_] = true;
    if (issued == to.own) return;
    if (to.own > to.forgotten) {
      others_[slot / shards_].add_run({actor_, to.forgotten + 1, to.own});
    }
    set_forgotten(slot, issued);
  }
  // Like roll_back(), but the dots are issued again. REQUIRES: nothing refers to them any more.
  void rewind(uint16_t slot, const Mark& to) {
    own_[slot / shards_] = to.own;
    roll_back(slot, to);
  }
  // Returns to the compact form once all own dots that were taken back or forgotten are covered
  // again.
  void close_gap(uint16_t slot) {
    const uint64_t forgotten = this->forgotten(slot);
    object::CausalContext own;
    if (forgotten != 0) own.add_run({actor_, 1, forgotten});
    if (own.empty() || is_scattered(slot) || !others_[slot / shards_].covers(own)) return;
    others_[slot / shards_] = others_[slot / shards_].without(own);
    set_forgotten(slot, 0);
  }

  // The dot that issue() will return next.
  object::Dot next(uint16_t slot) const { return {actor_, own_[slot / shards_] + 1}; }

  bool covers(uint16_t slot, object::Dot dot) const {
    const bool own = dot.actor == actor_ && dot.n > forgotten(slot);
    if (own) return dot.n <= own_[slot / shards_];
    const ScatteredDots* const scattered = scattered_of(slot);
    return scattered != nullptr ? scattered->covers({dot.actor, dot.n, dot.n})
                                : others_[slot / shards_].covers(dot);
  }

  // Adds a dot that came from the journal or from a peer.
  void add(uint16_t slot, object::Dot dot) {
    if (dot.actor != actor_ || dot.n <= forgotten(slot)) {
      add_other(slot, {dot.actor, dot.n, dot.n});
    } else if (dot.n > own_[slot / shards_]) {
      own_[slot / shards_] = dot.n;
    }
  }

  bool covers_run(uint16_t slot, const Run& run) const {
    const bool own = run.actor == actor_ && run.last > forgotten(slot);
    if (own && run.first > forgotten(slot)) return run.last <= own_[slot / shards_];
    const ScatteredDots* const scattered = scattered_of(slot);
    if (scattered != nullptr && !own) return scattered->covers(run);
    object::CausalContext wanted;
    wanted.add_run(run);
    return own ? clock(slot).covers(wanted) : others_[slot / shards_].covers(wanted);
  }

  bool covers(uint16_t slot, const object::CausalContext& dots) const {
    return std::ranges::all_of(dots.runs(), [&](const Run& run) { return covers_run(slot, run); });
  }
  void join(uint16_t slot, const object::CausalContext& dots) {
    for (const Run& run : dots.runs()) {
      if (run.actor == actor_ && run.last >= forgotten(slot)) {
        set_forgotten(slot, std::min(forgotten(slot), run.first - 1));
        add(slot, {run.actor, run.last});
      } else if (!covers_run(slot, run)) {
        add_other(slot, run);
      }
    }
  }

  object::CausalContext clock(uint16_t slot) const {
    const ScatteredDots* const scattered = scattered_of(slot);
    object::CausalContext all =
        scattered != nullptr ? scattered->context() : others_[slot / shards_];
    const uint64_t own = own_[slot / shards_];
    if (own > forgotten(slot)) all.add_run({actor_, forgotten(slot) + 1, own});
    return all;
  }
  // Whether the clock has so many gaps that clock() is slow.
  bool is_scattered(uint16_t slot) const { return scattered_of(slot) != nullptr; }

  // Empties the clock. `issued` is the number of the last own dot, after which issue() continues.
  void forget(uint16_t slot, uint64_t issued) {
    own_[slot / shards_] = issued;
    set_forgotten(slot, issued);
    others_[slot / shards_] = {};
    scattered_.erase(slot);
    others_changed_[slot / shards_] = true;
  }
  // The number up to which own dots were issued before forget() or roll_back(), or 0. The clock
  // covers such a dot only if it has been added again, like a dot of another actor.
  uint64_t forgotten(uint16_t slot) const {
    if (forgotten_.empty()) [[likely]]
      return 0;
    const auto at = forgotten_.find(slot);
    return at == forgotten_.end() ? 0 : at->second;
  }

  // The sequence number of the slot's last journal record of a range. Such records have no dot, so
  // this number tells recovery which of them the rows have. It is saved with the clock.
  uint64_t ranges(uint16_t slot) const {
    const auto at = ranges_.find(slot);
    return at == ranges_.end() ? 0 : at->second;
  }
  void set_ranges(uint16_t slot, uint64_t number) {
    ranges_[slot] = number;
    others_changed_[slot / shards_] = true;
  }

  // Restores what a checkpoint saved. REQUIRES: nothing has been added to the slot's clock yet.
  void restore(uint16_t slot, const object::CausalContext& saved, uint64_t forgotten = 0,
               uint64_t ranges = 0) {
    if (ranges != 0) ranges_[slot] = ranges;
    const object::Dot own{actor_, std::max(saved.last(actor_), forgotten)};
    own_[slot / shards_] = saved_[slot / shards_] = own.n;
    if (forgotten != 0) forgotten_[slot] = forgotten;
    object::CausalContext since;
    if (own.n > forgotten) since.add_run({actor_, forgotten + 1, own.n});
    others_[slot / shards_] = saved.without(since);
  }

  // Whether the clock has grown since it was last marked as saved.
  bool changed(uint16_t slot) const {
    return own_[slot / shards_] != saved_[slot / shards_] || others_changed_[slot / shards_];
  }
  void mark_saved(uint16_t slot) {
    saved_[slot / shards_] = own_[slot / shards_];
    others_changed_[slot / shards_] = false;
  }

 private:
  static constexpr size_t kRunsMax = 512;  // per context; each incarnation of a node needs a run

  const ScatteredDots* scattered_of(uint16_t slot) const {
    if (scattered_.empty()) [[likely]]
      return nullptr;
    const auto at = scattered_.find(slot);
    return at == scattered_.end() ? nullptr : &at->second;
  }

  void add_other(uint16_t slot, const Run& run) {
    object::CausalContext& others = others_[slot / shards_];
    others_changed_[slot / shards_] = true;
    if (const auto at = scattered_.find(slot); at != scattered_.end()) [[unlikely]] {
      at->second.add(run);
      if (at->second.runs() > kRunsMax / 2) return;
      others = at->second.context();
      scattered_.erase(at);
      return;
    }
    if (run.first == run.last) {
      others.add({run.actor, run.first});
    } else {
      others.add_run(run);
    }
    if (others.runs().size() <= kRunsMax) [[likely]]
      return;
    scattered_.emplace(slot, ScatteredDots(others));
    others = {};
  }

  void set_forgotten(uint16_t slot, uint64_t n) {
    others_changed_[slot / shards_] = others_changed_[slot / shards_] || n != forgotten(slot);
    if (n != 0) {
      forgotten_[slot] = n;
    } else if (!forgotten_.empty()) {
      forgotten_.erase(slot);
    }
  }

  unsigned shards_;
  object::ActorId actor_;
  std::vector<uint64_t> own_, saved_;
  std::vector<object::CausalContext> others_;
  std::vector<bool> others_changed_;
  // Replaces others_ if gaps are many.
  boost::unordered_flat_map<uint16_t, ScatteredDots> scattered_;
  boost::unordered_flat_map<uint16_t, uint64_t> forgotten_, ranges_;
};

}  // namespace quorate::storage
