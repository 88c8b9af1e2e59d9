// VectorIndex answers nearest-neighbor and range queries over one VECTOR field.
//
// It scans the vectors, which gives the exact result, unless the field is of the type HNSW and has
// many. Those are linked into a graph in the background. A query then searches the graph and scans
// the vectors that are not linked yet, so a new vector is found at once. Reported distances are
// always exact. Thread: one at a time.
#pragma once

#include <cstddef>
#include <limits>
#include <string_view>
#include <vector>

#include "search/vector/neighbor_graph.h"

namespace quorate::redis::search {

class VectorIndex {
 public:
  // Fewer vectors are scanned about as fast as a graph is searched.
  static constexpr size_t kGraphVectorsMin = 4096;

  explicit VectorIndex(const VectorOptions& options, size_t graph_vectors_min = kGraphVectorsMin);
  VectorIndex(const VectorIndex&) = delete;
  VectorIndex& operator=(const VectorIndex&) = delete;

  VectorStore& vectors() { return vectors_; }
  size_t memory_bytes() const { return vectors_.memory_bytes() + graph_.memory_bytes(); }

  // REQUIRES: decode_vector() accepts the blob.
  void set(DocumentId id, std::string_view blob, Pace& pace);
  void remove(DocumentId id, Pace& pace);
  void dispose(Pace& pace);

  // The number of vectors that wait for link_next().
  size_t backlog() const { return wants_graph() ? unlinked_.size() : 0; }
  // REQUIRES: backlog() is not 0.
  void link_next(Pace& pace);

  struct Wanted {
    size_t count = SIZE_MAX;
    double radius = std::numeric_limits<double>::infinity();
    size_t ef = 0;  // 0: the field's EF_RUNTIME
  };
  // Roughly how many vectors a query compares.
  size_t cost(const Wanted& wanted) const;
  // Both return the nearest documents that pass the filter, by ascending distance.
  std::vector<Neighbor> find(const Probe& probe, const Wanted& wanted, const DocumentFilter& filter,
                             Pace& pace);
  std::vector<Neighbor> find_among(std::span<const DocumentId> candidates, const Probe& probe,
                                   const Wanted& wanted, const DocumentFilter& filter, Pace& pace);

 private:
  class Selection;

  void add_unlinked(DocumentId id);
  void remove_unlinked(DocumentId id);
  bool wants_graph() const { return options_.has_graph && vectors_.size() >= graph_vectors_min_; }
  bool uses_graph(const Wanted& wanted) const;
  size_t beam_for(const Wanted& wanted) const;
  bool search_graph(const Probe& probe, const Wanted& wanted, const DocumentFilter& filter,
                    Selection& selection, Pace& pace);

  const VectorOptions options_;
  const size_t graph_vectors_min_;
  VectorStore vectors_;
  NeighborGraph graph_;
  // The vectors of an HNSW field that are not in the graph, and the position of each in that list.
  std::vector<DocumentId> unlinked_;
  std::vector<uint32_t> unlinked_at_;
};

}  // namespace quorate::redis::search
