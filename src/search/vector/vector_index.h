// VectorIndex answers nearest-neighbor and range queries over one VECTOR field.
//
// It scans the vectors, which gives the exact result, unless the field is of the type HNSW and has
// many. Those are linked into a graph in the background. A query then searches the graph and scans
// the vectors that are not linked yet, so a new vector is found at once. Reported distances are
// always exact.
//
// Documents with identical vectors share one. Copies would otherwise take each other's links and
// fill the beam of a search, which could then not leave them. Thread: one at a time.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstddef>
#include <functional>
#include <limits>
#include <optional>
#include <string_view>
#include <vector>

#include "search/vector/neighbor_graph.h"

namespace quorate::redis::search {

using DocumentFilter = std::function<bool(DocumentId)>;

class VectorIndex {
 public:
  // Fewer vectors are scanned about as fast as a graph is searched.
  static constexpr size_t kGraphVectorsMin = 4096;

  explicit VectorIndex(const VectorOptions& options, size_t graph_vectors_min = kGraphVectorsMin);
  VectorIndex(const VectorIndex&) = delete;
  VectorIndex& operator=(const VectorIndex&) = delete;

  // What is allocated for the field.
  size_t memory_bytes() const;
  // REQUIRES: decode_vector() has returned the components.
  Probe probe(std::vector<double> components) const {
    return vectors_.probe(std::move(components));
  }
  Probe probe_of(std::string_view blob) const { return vectors_.probe_of(blob); }
  // Returns nothing if the document has no vector.
  std::optional<double> distance(const Probe& probe, DocumentId document);

  // REQUIRES: the vector is binary, or decode_vector() accepts it.
  void set(DocumentId document, std::string_view blob, Pace& pace);
  void remove(DocumentId document, Pace& pace);
  void dispose(Pace& pace);

  // The number of vectors that wait for link_next().
  size_t backlog() const { return wants_graph() ? unlinked_.size() : 0; }
  // REQUIRES: backlog() is not 0.
  void link_next(Pace& pace);
  // Returns the document's neighbors by level, in a graph of all documents. Those that share a
  // vector form a chain. REQUIRES: the document has a vector, and that is linked.
  std::vector<std::vector<DocumentId>> links(DocumentId document);

  struct Wanted {
    size_t count = SIZE_MAX;
    double radius = std::numeric_limits<double>::infinity();
    size_t ef = 0;  // 0: the field's EF_RUNTIME
    // A larger graph is not scanned for a selective filter, so the result may be short.
    size_t visits_max = SIZE_MAX;
  };
  // Roughly how many vectors a query compares.
  size_t cost(const Wanted& wanted) const;
  // Both return the nearest documents that pass the filter, by ascending distance. The ids in the
  // result are those of documents.
  std::vector<Neighbor> find(const Probe& probe, const Wanted& wanted, const DocumentFilter& filter,
                             Pace& pace);
  std::vector<Neighbor> find_among(std::span<const DocumentId> candidates, const Probe& probe,
                                   const Wanted& wanted, const DocumentFilter& filter, Pace& pace);

 private:
  class Selection;

  static constexpr VectorId kNoVector = UINT32_MAX;
  static constexpr DocumentId kNoDocument = UINT32_MAX;

  // The documents that share a vector form a doubly linked list.
  struct Holder {
    VectorId vector = kNoVector;
    DocumentId previous = kNoDocument, next = kNoDocument;
  };

  VectorId vector_of(DocumentId document) const {
    return document < holders_.size() ? holders_[document].vector : kNoVector;
  }
  // Returns whether predicate(document) is true for a document with the vector, and stops there.
  template <class Predicate>
  bool any_holder(VectorId id, Pace& pace, const Predicate& predicate) const {
    for (DocumentId at = documents_[id]; at != kNoDocument; at = holders_[at].next) {
      if (predicate(at)) return true;
      pace.step();
    }
    return false;
  }
  VectorId find_or_add(std::string_view blob);
  void add_unlinked(VectorId id);
  void remove_unlinked(VectorId id);
  void erase(VectorId id, Pace& pace);
  bool wants_graph() const { return options_.has_graph && vectors_.size() >= graph_vectors_min_; }
  bool uses_graph(const Wanted& wanted) const;
  size_t beam_for(const Wanted& wanted) const;
  bool search_graph(const Probe& probe, const Wanted& wanted, const VectorFilter& filter,
                    Selection& selection, Pace& pace);

  const VectorOptions options_;
  const size_t graph_vectors_min_;
  VectorStore vectors_;
  NeighborGraph graph_;
  std::vector<Holder> holders_;        // by document
  std::vector<DocumentId> documents_;  // The first holder of each vector.
  // A vector whose hash collides with another one's is not shared.
  boost::unordered_flat_map<uint64_t, VectorId> by_hash_;
  // The vectors of an HNSW field that are not in the graph, and the position of each in that list.
  std::vector<VectorId> unlinked_;
  std::vector<uint32_t> unlinked_at_;
};

}  // namespace quorate::redis::search
