#include "search/vector/vector_index.h"

#include <algorithm>
#include <cmath>

namespace quorate::redis::search {

// Keeps the nearest of the documents that it is offered.
class VectorIndex::Selection {
 public:
  Selection(VectorStore& vectors, const Probe& probe, const Wanted& wanted, Pace& pace)
      : vectors_(vectors),
        probe_(probe),
        count_(wanted.count),
        radius_(wanted.radius),
        pace_(pace) {}

  void offer(DocumentId id, const DocumentFilter& filter) {
    constexpr size_t kEstimatesPerExactDistance = 16;
    pace_.step(vectors_.steps_per_estimate());
    if (vectors_.least_distance(probe_.code(), vectors_.code(id)) > radius_) return;
    if (!filter(id)) return;
    pace_.step(kEstimatesPerExactDistance * vectors_.steps_per_estimate());
    const double distance = vectors_.exact_distance(probe_, id);
    if (distance > radius_ || count_ == 0) return;
    heap_.push_back({distance, id});
    std::push_heap(heap_.begin(), heap_.end());
    if (heap_.size() > count_) {
      std::pop_heap(heap_.begin(), heap_.end());
      heap_.pop_back();
    }
    if (heap_.size() == count_) radius_ = heap_.front().distance;
  }

  void offer_all(std::span<const DocumentId> ids, const DocumentFilter& filter) {
    constexpr size_t kAhead = 4;
    for (size_t i = 0; i < ids.size(); ++i) {
      if (i + kAhead < ids.size() && vectors_.has(ids[i + kAhead])) {
        vectors_.prefetch(ids[i + kAhead]);
      }
      if (vectors_.has(ids[i])) offer(ids[i], filter);
    }
  }

  std::vector<Neighbor> take_sorted() {
    for (auto end = heap_.end(); end != heap_.begin(); --end) {
      std::pop_heap(heap_.begin(), end);
      pace_.step();
    }
    return std::move(heap_);
  }

 private:
  VectorStore& vectors_;
  const Probe& probe_;
  const size_t count_;
  double radius_;  // It shrinks once the heap is full.
  Pace& pace_;
  std::vector<Neighbor> heap_;
};

VectorIndex::VectorIndex(const VectorOptions& options, size_t graph_vectors_min)
    : options_(options),
      graph_vectors_min_(graph_vectors_min),
      vectors_(options),
      graph_(vectors_, options) {}

void VectorIndex::add_unlinked(DocumentId id) {
  if (id >= unlinked_at_.size()) unlinked_at_.resize(id + size_t{1});
  unlinked_at_[id] = static_cast<uint32_t>(unlinked_.size());
  unlinked_.push_back(id);
}

void VectorIndex::remove_unlinked(DocumentId id) {
  unlinked_[unlinked_at_[id]] = unlinked_.back();
  unlinked_at_[unlinked_.back()] = unlinked_at_[id];
  unlinked_.pop_back();
}

void VectorIndex::set(DocumentId id, std::string_view blob, Pace& pace) {
  pace.step(options_.dimensions / 8);
  if (vectors_.has(id) && vectors_.blob(id) == blob) return;
  remove(id, pace);
  vectors_.add(id, blob);
  if (options_.has_graph) add_unlinked(id);
}

void VectorIndex::remove(DocumentId id, Pace& pace) {
  if (!vectors_.has(id)) return;
  if (graph_.has(id)) {
    for (const DocumentId weak : graph_.remove(id, pace)) {
      graph_.remove(weak, pace);
      add_unlinked(weak);
    }
  } else if (options_.has_graph) {
    remove_unlinked(id);
  }
  vectors_.remove(id);
}

void VectorIndex::link_next(Pace& pace) {
  const DocumentId id = unlinked_.back();
  graph_.insert(id, pace);
  remove_unlinked(id);
}

void VectorIndex::dispose(Pace& pace) {
  graph_.dispose(pace);
  vectors_.dispose(pace);
}

size_t VectorIndex::beam_for(const Wanted& wanted) const {
  const size_t ef = wanted.ef != 0 ? wanted.ef : options_.ef_runtime;
  return wanted.count == SIZE_MAX ? ef : std::max(ef, wanted.count);
}

bool VectorIndex::uses_graph(const Wanted& wanted) const {
  return wants_graph() && graph_.size() != 0 && beam_for(wanted) <= kBeamMax;
}

size_t VectorIndex::cost(const Wanted& wanted) const {
  if (!uses_graph(wanted)) return vectors_.size();
  return std::min(vectors_.size(), unlinked_.size() + beam_for(wanted) * 2 * options_.m);
}

// Returns false, and selects nothing, if a scan is cheaper.
bool VectorIndex::search_graph(const Probe& probe, const Wanted& wanted,
                               const DocumentFilter& filter, Selection& selection, Pace& pace) {
  constexpr size_t kScannedPerVisit = 4, kBeamGrowth = 4;
  const bool is_range = wanted.count == SIZE_MAX;
  // A range query widens its beam until a good part of it lies outside of the radius.
  for (size_t beam = beam_for(wanted); beam <= kBeamMax; beam *= kBeamGrowth) {
    const auto found = graph_.search(
        probe.code(),
        {.beam = beam,
         .wanted = is_range ? 0 : wanted.count + wanted.count / 2,
         .filter = &filter,
         .visits_max = std::max(graph_.size() / kScannedPerVisit, beam * 2 * options_.m)},
        pace);
    if (!found || (is_range && found->size() < beam)) return false;
    if (is_range && (*found)[beam / 2].distance <= wanted.radius) continue;
    constexpr size_t kPrefetchedBlobs = 12;
    for (size_t i = 0; i < std::min(found->size(), kPrefetchedBlobs); ++i) {
      vectors_.prefetch_blob((*found)[i].id);
    }
    for (const Neighbor& next : *found) selection.offer(next.id, filter);
    return true;
  }
  return false;
}

std::vector<Neighbor> VectorIndex::find(const Probe& probe, const Wanted& wanted,
                                        const DocumentFilter& filter, Pace& pace) {
  Selection selection(vectors_, probe, wanted, pace);
  if (uses_graph(wanted) && search_graph(probe, wanted, filter, selection, pace)) {
    selection.offer_all(unlinked_, filter);
    return selection.take_sorted();
  }
  constexpr DocumentId kAhead = 4;
  for (DocumentId id = 0; id < vectors_.end(); ++id) {
    if (vectors_.has(id + kAhead)) vectors_.prefetch(id + kAhead);
    if (vectors_.has(id)) selection.offer(id, filter);
  }
  return selection.take_sorted();
}

std::vector<Neighbor> VectorIndex::find_among(std::span<const DocumentId> candidates,
                                              const Probe& probe, const Wanted& wanted,
                                              const DocumentFilter& filter, Pace& pace) {
  Selection selection(vectors_, probe, wanted, pace);
  selection.offer_all(candidates, filter);
  return selection.take_sorted();
}

}  // namespace quorate::redis::search
