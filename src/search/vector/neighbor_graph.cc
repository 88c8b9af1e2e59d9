#include "search/vector/neighbor_graph.h"

#include <algorithm>
#include <cmath>
#include <queue>

#include "quorate/object/key.h"
#include "quorate/runtime/assert.h"

namespace quorate::redis::search {
namespace {

// Keeps the `capacity` smallest of the distances that it is offered.
class Beam {
 public:
  explicit Beam(size_t capacity) : heap_(capacity, HUGE_VAL) { heap_.push_back(-HUGE_VAL); }

  bool is_full() const { return heap_[0] != HUGE_VAL; }
  // A tie is not admitted, because a search would otherwise explore all copies of one vector.
  bool admits(double distance) const { return distance < heap_[0]; }
  double largest() const { return heap_[0]; }
  // Replaces the top of the heap in one pass, where std::priority_queue needs two.
  void offer(double distance) {
    if (!admits(distance)) return;
    size_t hole = 0;
    for (size_t child = 1; child + 1 < heap_.size(); child = 2 * hole + 1) {
      child += heap_[child + 1] > heap_[child] ? 1 : 0;
      if (heap_[child] <= distance) break;
      heap_[hole] = heap_[child];
      hole = child;
    }
    heap_[hole] = distance;
  }

 private:
  std::vector<double> heap_;  // This is a max-heap, followed by a sentinel.
};

}  // namespace

NeighborGraph::NeighborGraph(const VectorStore& vectors, const VectorOptions& options)
    : vectors_(vectors),
      m_(options.m),
      links_max_(2 * options.m),
      ef_construction_(std::max(options.ef_construction, options.m)),
      base_level_((1 + links_max_) * sizeof(VectorId)) {}

size_t NeighborGraph::memory_bytes() const {
  return base_level_.memory_bytes() + 2 * upper_levels_.size() * base_level_.record_bytes();
}

VectorId* NeighborGraph::record(VectorId id, unsigned level) {
  if (level == 0) return reinterpret_cast<VectorId*>(base_level_[id]);
  return &upper_levels_.at(id)[(level - 1) * (1 + links_max_)];
}

std::span<const VectorId> NeighborGraph::links(VectorId id, unsigned level) {
  const VectorId* const found = record(id, level);
  return {found + 1, found[0]};
}

unsigned NeighborGraph::top_level(VectorId id) const {
  const auto found = upper_levels_.find(id);
  if (found == upper_levels_.end()) return 0;
  return static_cast<unsigned>(found->second.size() / (1 + links_max_));
}

// ---- searching

// Walks greedily through the levels above `to_level`.
Neighbor NeighborGraph::descend(const Origin& target, unsigned to_level) {
  Neighbor nearest{vectors_.estimate_distance(target, entry_), entry_};
  for (unsigned level = top_level(entry_); level > to_level;) {
    const VectorId from = nearest.id;
    const auto next = links(from, level);
    for (const VectorId id : next) vectors_.prefetch(id);
    for (const VectorId id : next) {
      nearest = std::min(nearest, {vectors_.estimate_distance(target, id), id});
    }
    if (nearest.id == from) --level;
  }
  return nearest;
}

// A best-first search mostly waits for memory. So `visited_` also serves as a queue of nodes to
// compare, whose next codes are being prefetched, and the next node is expanded before that queue
// is empty.
std::optional<std::vector<Neighbor>> NeighborGraph::explore(const Origin& target, Neighbor start,
                                                            unsigned level, const Search& search,
                                                            Pace& pace) {
  constexpr size_t kPrefetched = 8;
  Beam nearest(search.beam), nearest_passing(search.wanted);
  const auto bound = [&] { return std::max(nearest.largest(), nearest_passing.largest()); };
  std::priority_queue<Neighbor, std::vector<Neighbor>, std::greater<>> frontier;
  std::vector<Neighbor> found;
  const auto expand = [&](Neighbor node) {
    found.push_back(node);
    if (nearest_passing.admits(node.distance) && (*search.filter)(node.id)) {
      nearest_passing.offer(node.distance);
    }
    for (const VectorId id : links(node.id, level)) visited_.insert(id);
    pace.step(m_ * vectors_.steps_per_estimate());
  };
  visited_.reset(linked_.size());
  visited_.insert(start.id);
  expand(start);
  for (size_t compared = 1, fetched = 1; compared < visited_.size();) {
    if (visited_.size() > search.visits_max) {
      if (search.accepts_fewer) break;
      return std::nullopt;
    }
    while (fetched < std::min(visited_.size(), compared + kPrefetched))
      vectors_.prefetch(visited_[fetched++]);
    const VectorId id = visited_[compared++];
    const double estimate = vectors_.estimate_distance(target, id);
    if (estimate < bound()) {
      nearest.offer(estimate);
      frontier.push({estimate, id});
      base_level_.prefetch(id);
    }
    while (visited_.size() - compared < kPrefetched && !frontier.empty() &&
           frontier.top().distance <= bound()) {
      expand(frontier.top());
      frontier.pop();
    }
  }
  if (!nearest_passing.is_full() && !search.accepts_fewer) return std::nullopt;
  std::sort(found.begin(), found.end());
  return found;
}

std::optional<std::vector<Neighbor>> NeighborGraph::search(const Origin& target,
                                                           const Search& search, Pace& pace) {
  if (size_ == 0) return std::vector<Neighbor>();
  return explore(target, descend(target, 0), 0, search, pace);
}

// ---- changing

void NeighborGraph::link(VectorId one, VectorId other, unsigned level) {
  for (const auto& [from, to] : {std::pair(one, other), {other, one}}) {
    VectorId* const own = record(from, level);
    own[++own[0]] = to;
  }
}

void NeighborGraph::unlink(VectorId one, VectorId other, unsigned level) {
  for (const auto& [from, to] : {std::pair(one, other), {other, one}}) {
    VectorId* const own = record(from, level);
    *std::find(own + 1, own + own[0], to) = own[own[0]];
    --own[0];
  }
}

// Whether a search reaches the candidate through one of the nearer neighbors anyway. This is the
// paper's heuristic for selecting neighbors. A copy of a nearer neighbor counts as occluded.
bool NeighborGraph::is_occluded(const Neighbor& candidate, std::span<const Neighbor> nearer) const {
  return std::ranges::any_of(nearer, [&](const Neighbor& other) {
    return distance(candidate.id, other.id) <= candidate.distance;
  });
}

// Drops the least useful link of a full node. Returns false if that would be the newcomer's. A
// node that has few links keeps them, so that it stays reachable.
bool NeighborGraph::make_room(VectorId full, const Neighbor& newcomer, unsigned level) {
  std::vector<Neighbor> all{newcomer};
  for (const VectorId id : links(full, level)) vectors_.prefetch(id);
  for (const VectorId id : links(full, level)) all.push_back({distance(full, id), id});
  std::sort(all.begin(), all.end());
  std::optional<VectorId> victim;
  for (size_t i = all.size(); i-- > 0;) {
    if (links(all[i].id, level).size() <= m_ / 2) continue;
    const bool occluded = is_occluded(all[i], std::span(all).first(i));
    if (occluded || !victim) victim = all[i].id;
    if (occluded) break;
  }
  if (!victim && links(newcomer.id, level).empty()) victim = links(full, level).back();
  if (!victim || *victim == newcomer.id) return false;
  unlink(full, *victim, level);
  return true;
}

void NeighborGraph::link_to_diverse(VectorId id, std::span<const Neighbor> candidates,
                                    unsigned level, Pace& pace) {
  std::vector<Neighbor> chosen, skipped;
  const auto choose = [&](const Neighbor& candidate) {
    if (links(candidate.id, level).size() < links_max_ ||
        make_room(candidate.id, {candidate.distance, id}, level)) {
      link(id, candidate.id, level);
      chosen.push_back(candidate);
    }
  };
  for (const Neighbor& candidate : candidates) {
    if (chosen.size() == m_) return;
    pace.step(m_ * vectors_.steps_per_estimate());
    if (is_occluded(candidate, chosen)) {
      skipped.push_back(candidate);
    } else {
      choose(candidate);
    }
  }
  for (const Neighbor& candidate : skipped) {
    if (chosen.size() <= m_ / 2) choose(candidate);
  }
}

void NeighborGraph::insert(VectorId id, Pace& pace) {
  QUORATE_ASSERT(id < vectors_.size() && !has(id));
  constexpr unsigned kLevelsMax = 16;
  unsigned levels = 0;
  uint64_t random = object::key_hash({}, ++insertions_);
  for (; random % m_ == 0 && levels < kLevelsMax; random /= m_) ++levels;
  base_level_.make(id);
  if (levels != 0) upper_levels_[id].resize(levels * (1 + links_max_));
  if (id >= linked_.size()) linked_.resize(id + size_t{1});
  if (size_ != 0) {
    const Origin origin = vectors_.origin_for_links(id);
    Neighbor start = descend(origin, levels);
    for (unsigned level = std::min(levels, top_level(entry_)) + 1; level-- > 0;) {
      const auto candidates = *explore(origin, start, level, {.beam = ef_construction_}, pace);
      link_to_diverse(id, candidates, level, pace);
      start = candidates[0];
    }
  }
  if (size_++ == 0 || levels > top_level(entry_)) entry_ = id;
  linked_[id] = true;
}

// Gives each former neighbor of a removed node a link to the nearest of the others that has room
// and that it has no link to.
void NeighborGraph::reconnect(std::span<const VectorId> orphans, unsigned level, Pace& pace) {
  for (const VectorId id : orphans) vectors_.prefetch(id);
  for (const VectorId id : orphans) {
    pace.step(orphans.size() * vectors_.steps_per_estimate());
    const auto own = links(id, level);
    if (own.size() == links_max_) continue;
    std::optional<Neighbor> nearest;
    for (const VectorId other : orphans) {
      if (other == id || links(other, level).size() == links_max_ ||
          std::ranges::contains(own, other)) {
        continue;
      }
      const Neighbor candidate{distance(id, other), other};
      if (!nearest || candidate < *nearest) nearest = candidate;
    }
    if (nearest) link(id, nearest->id, level);
  }
}

std::vector<VectorId> NeighborGraph::remove(VectorId id, Pace& pace) {
  QUORATE_ASSERT(has(id));
  std::vector<VectorId> orphans;
  for (unsigned level = top_level(id) + 1; level-- > 0;) {
    const auto own = links(id, level);
    orphans.assign(own.begin(), own.end());
    for (const VectorId orphan : orphans) unlink(id, orphan, level);
    reconnect(orphans, level, pace);
  }
  upper_levels_.erase(id);
  linked_[id] = false;
  if (--size_ != 0 && id == entry_) choose_entry();
  std::erase_if(orphans, [&](VectorId orphan) { return links(orphan, 0).size() > m_ / 4; });
  return orphans;
}

void NeighborGraph::fill_gap(VectorId id) {
  QUORATE_ASSERT(!has(id));
  const VectorId last = vectors_.size();
  if (has(last)) {
    for (unsigned level = top_level(last) + 1; level-- > 0;) {
      for (const VectorId neighbor : links(last, level)) {
        VectorId* const theirs = record(neighbor, level);
        std::replace(theirs + 1, theirs + 1 + theirs[0], last, id);
      }
    }
    base_level_.make(id);
    std::copy_n(record(last, 0), 1 + links_max_, record(id, 0));
    record(last, 0)[0] = 0;
    if (const auto upper = upper_levels_.find(last); upper != upper_levels_.end()) {
      std::vector<VectorId> records = std::move(upper->second);
      upper_levels_.erase(upper);
      upper_levels_.emplace(id, std::move(records));
    }
    linked_[id] = true;
    if (entry_ == last) entry_ = id;
  }
  if (linked_.size() > last) linked_.resize(last);
  base_level_.truncate(last);
}

void NeighborGraph::choose_entry() {
  const auto highest = std::ranges::max_element(upper_levels_, {}, [](const auto& node) {
    return std::pair(node.second.size(), node.first);
  });
  entry_ = highest != upper_levels_.end()
               ? highest->first
               : static_cast<VectorId>(std::ranges::find(linked_, true) - linked_.begin());
}

void NeighborGraph::dispose(Pace& pace) {
  while (base_level_.free_page()) pace.step(1000);
}

}  // namespace quorate::redis::search
