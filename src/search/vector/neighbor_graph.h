// NeighborGraph finds approximate nearest neighbors among the vectors of a VectorStore. It is a
// hierarchical navigable small world graph (HNSW; Malkov and Yashunin, arXiv 1603.09320).
//
// Unlike in the paper, every link goes both ways. So remove() finds all links to a node, and
// connects its former neighbors with each other. No tombstone remains, and the id can be used
// again at once. Thread: one at a time. The graph must not change while a Pace has suspended a
// call.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <vector>

#include "search/base/visited_set.h"
#include "search/vector/vector_store.h"

namespace quorate::redis::search {

struct Neighbor {
  double distance = 0;
  VectorId id = 0;

  friend bool operator<(const Neighbor& left, const Neighbor& right) {
    return left.distance < right.distance;
  }
  friend bool operator>(const Neighbor& left, const Neighbor& right) { return right < left; }
};

using VectorFilter = std::function<bool(VectorId)>;

class NeighborGraph {
 public:
  NeighborGraph(const VectorStore& vectors, const VectorOptions& options);

  size_t size() const { return size_; }
  bool has(VectorId id) const { return id < linked_.size() && linked_[id]; }
  size_t memory_bytes() const;

  // REQUIRES: the store has the id and the graph does not.
  void insert(VectorId id, Pace& pace);
  // Returns the nodes that are left with too few links, and should be removed and inserted again.
  // REQUIRES: has(id).
  std::vector<VectorId> remove(VectorId id, Pace& pace);
  // Follows VectorStore::remove(), which has given its last vector this id. REQUIRES: !has(id).
  void fill_gap(VectorId id);
  void dispose(Pace& pace);

  // REQUIRES, of both: has(id).
  unsigned top_level(VectorId id) const;
  std::span<const VectorId> links(VectorId id, unsigned level);

  struct Search {
    size_t beam = 1;  // how many of the nearest nodes are explored, whether or not they pass
    // The search goes on until it has also explored the `wanted` nearest nodes that pass.
    size_t wanted = 0;
    const VectorFilter* filter = nullptr;  // It may be null if `wanted` is 0.
    size_t visits_max = SIZE_MAX;
    bool accepts_fewer = false;  // The search then returns what it has found where it would fail.
  };
  // Returns the explored nodes by ascending estimated distance. Returns nothing if fewer than
  // `wanted` of them pass the filter, or if that takes more than `visits_max` estimates.
  std::optional<std::vector<Neighbor>> search(const Origin& target, const Search& search,
                                              Pace& pace);

 private:
  // The links of a node on one level are stored as their count, followed by their targets.
  VectorId* record(VectorId id, unsigned level);
  double distance(VectorId one, VectorId other) const {
    return vectors_.estimate_distance(vectors_.origin_for_links(one), other);
  }

  Neighbor descend(const Origin& target, unsigned to_level);
  std::optional<std::vector<Neighbor>> explore(const Origin& target, Neighbor start, unsigned level,
                                               const Search& search, Pace& pace);
  bool is_occluded(const Neighbor& candidate, std::span<const Neighbor> nearer) const;
  void link_to_diverse(VectorId id, std::span<const Neighbor> candidates, unsigned level,
                       Pace& pace);
  bool make_room(VectorId full, const Neighbor& newcomer, unsigned level);
  void link(VectorId one, VectorId other, unsigned level);
  void unlink(VectorId one, VectorId other, unsigned level);
  void reconnect(std::span<const VectorId> orphans, unsigned level, Pace& pace);
  void choose_entry();

  const VectorStore& vectors_;
  const size_t m_, links_max_, ef_construction_;
  RecordArray base_level_;
  // The records of the levels from 1 up, for the few nodes that have any.
  boost::unordered_flat_map<VectorId, std::vector<VectorId>> upper_levels_;
  std::vector<bool> linked_;
  size_t size_ = 0;
  VectorId entry_ = 0;  // A node of the highest level, unless the graph is empty.
  uint64_t insertions_ = 0;
  VisitedSet visited_;
};

}  // namespace quorate::redis::search
