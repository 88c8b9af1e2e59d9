#include "search/vector/vector_index.h"

#include <algorithm>
#include <cmath>
#include <ranges>
#include <utility>

#include "quorate/object/key.h"
#include "quorate/runtime/assert.h"

namespace quorate::redis::search {

// Keeps the nearest of the vectors that it is offered.
class VectorIndex::Selection {
 public:
  Selection(VectorIndex& index, const Probe& probe, const Wanted& wanted,
            const DocumentFilter& filter, Pace& pace)
      : index_(index),
        vectors_(index.vectors_),
        probe_(probe),
        filter_(filter),
        count_(wanted.count),
        radius_(wanted.radius),
        pace_(pace) {}

  void offer(VectorId id) {
    if (!may_be_near(id)) return;
    std::optional<double> distance;
    index_.any_holder(id, pace_, [&](DocumentId document) {
      if (!filter_(document)) return false;
      if (!distance) distance = measure(id);
      keep({*distance, document});
      return *distance > radius_ || (*distance == radius_ && heap_.size() == count_);
    });
  }

  void offer_documents(std::span<const DocumentId> documents) {
    for (size_t i = 0; i < documents.size(); ++i) {
      if (i + kAhead < documents.size()) vectors_.prefetch(index_.vector_of(documents[i + kAhead]));
      const VectorId id = index_.vector_of(documents[i]);
      if (may_be_near(id) && filter_(documents[i])) keep({measure(id), documents[i]});
    }
  }

  template <class Ids>
  void offer_all(const Ids& ids) {
    for (size_t i = 0; i < ids.size(); ++i) {
      if (i + kAhead < ids.size()) vectors_.prefetch(ids[i + kAhead]);
      offer(ids[i]);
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
  static constexpr size_t kAhead = 4;

  bool may_be_near(VectorId id) {
    pace_.step(vectors_.steps_per_estimate());
    return vectors_.least_distance(probe_, id) <= radius_;
  }
  double measure(VectorId id) {
    constexpr size_t kEstimatesPerExactDistance = 16;
    pace_.step(kEstimatesPerExactDistance * vectors_.steps_per_estimate());
    return vectors_.exact_distance(probe_, id);
  }
  void keep(const Neighbor& document) {
    if (document.distance > radius_ || count_ == 0) return;
    heap_.push_back(document);
    std::push_heap(heap_.begin(), heap_.end());
    if (heap_.size() > count_) {
      std::pop_heap(heap_.begin(), heap_.end());
      heap_.pop_back();
    }
    if (heap_.size() == count_) radius_ = heap_.front().distance;
  }

  const VectorIndex& index_;
  VectorStore& vectors_;
  const Probe& probe_;
  const DocumentFilter& filter_;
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

size_t VectorIndex::memory_bytes() const {
  const size_t ids = documents_.capacity() + unlinked_.capacity() + unlinked_at_.capacity();
  return vectors_.memory_bytes() + graph_.memory_bytes() + ids * sizeof(VectorId) +
         holders_.capacity() * sizeof(Holder) +
         by_hash_.bucket_count() * sizeof(decltype(by_hash_)::value_type);
}

std::optional<double> VectorIndex::distance(const Probe& probe, DocumentId document) {
  const VectorId id = vector_of(document);
  if (id == kNoVector) return std::nullopt;
  return vectors_.exact_distance(probe, id);
}

void VectorIndex::add_unlinked(VectorId id) {
  if (id >= unlinked_at_.size()) unlinked_at_.resize(id + size_t{1});
  unlinked_at_[id] = static_cast<uint32_t>(unlinked_.size());
  unlinked_.push_back(id);
}

void VectorIndex::remove_unlinked(VectorId id) {
  unlinked_[unlinked_at_[id]] = unlinked_.back();
  unlinked_at_[unlinked_.back()] = unlinked_at_[id];
  unlinked_.pop_back();
}

VectorId VectorIndex::find_or_add(std::string_view blob) {
  const auto [known, is_new] = by_hash_.try_emplace(object::key_hash(blob, 0), vectors_.size());
  if (!is_new && vectors_.blob(known->second) == blob) return known->second;
  const VectorId id = vectors_.add(blob);
  documents_.push_back(kNoDocument);
  if (options_.has_graph) add_unlinked(id);
  return id;
}

void VectorIndex::set(DocumentId document, std::string_view blob, Pace& pace) {
  pace.step(options_.dimensions / 8);
  if (const VectorId old = vector_of(document); old != kNoVector && vectors_.blob(old) == blob)
    return;
  remove(document, pace);
  const VectorId id = find_or_add(blob);
  if (document >= holders_.size()) holders_.resize(document + size_t{1});
  const DocumentId next = std::exchange(documents_[id], document);
  holders_[document] = {.vector = id, .next = next};
  if (next != kNoDocument) holders_[next].previous = document;
}

void VectorIndex::remove(DocumentId document, Pace& pace) {
  if (vector_of(document) == kNoVector) return;
  const auto [id, previous, next] = std::exchange(holders_[document], {});
  if (next != kNoDocument) holders_[next].previous = previous;
  (previous != kNoDocument ? holders_[previous].next : documents_[id]) = next;
  if (documents_[id] != kNoDocument) return;
  if (graph_.has(id)) {
    for (const VectorId weak : graph_.remove(id, pace)) {
      graph_.remove(weak, pace);
      add_unlinked(weak);
    }
  } else if (options_.has_graph) {
    remove_unlinked(id);
  }
  erase(id, pace);
}

// The last vector fills the gap, so that the memory follows the number of vectors.
void VectorIndex::erase(VectorId id, Pace& pace) {
  const VectorId last = vectors_.size() - 1;
  if (id != last && options_.has_graph && !graph_.has(last)) {
    unlinked_at_[id] = unlinked_at_[last];
    unlinked_[unlinked_at_[id]] = id;
  }
  const auto entry_of = [this](VectorId own) {
    const auto found = by_hash_.find(object::key_hash(vectors_.blob(own), 0));
    return found != by_hash_.end() && found->second == own ? found : by_hash_.end();
  };
  if (const auto entry = entry_of(id); entry != by_hash_.end()) by_hash_.erase(entry);
  if (const auto entry = entry_of(last); entry != by_hash_.end()) entry->second = id;
  vectors_.remove(id);
  graph_.fill_gap(id);
  for (DocumentId at = documents_[last]; at != kNoDocument; at = holders_[at].next) {
    holders_[at].vector = id;
    pace.step();
  }
  documents_[id] = documents_[last];
  documents_.pop_back();
}

void VectorIndex::link_next(Pace& pace) {
  QUORATE_ASSERT(backlog() != 0);
  const VectorId id = unlinked_.back();
  graph_.insert(id, pace);
  remove_unlinked(id);
}

std::vector<std::vector<DocumentId>> VectorIndex::links(DocumentId document) {
  const auto [id, previous, next] = holders_[document];
  QUORATE_ASSERT(graph_.has(id));
  std::vector<std::vector<DocumentId>> levels(1);
  if (previous != kNoDocument) {
    levels[0].push_back(previous);
  } else {
    levels.resize(graph_.top_level(id) + 1);
    for (unsigned level = 0; level < levels.size(); ++level) {
      for (const VectorId other : graph_.links(id, level))
        levels[level].push_back(documents_[other]);
    }
  }
  if (next != kNoDocument) levels[0].push_back(next);
  return levels;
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
  return std::min<size_t>(vectors_.size(), unlinked_.size() + beam_for(wanted) * 2 * options_.m);
}

// Returns false, and selects nothing, if a scan is cheaper.
bool VectorIndex::search_graph(const Probe& probe, const Wanted& wanted, const VectorFilter& filter,
                               Selection& selection, Pace& pace) {
  constexpr size_t kScannedPerVisit = 4, kBeamGrowth = 4;
  const bool is_range = wanted.count == SIZE_MAX;
  const bool is_bounded = wanted.visits_max < graph_.size();
  // A range query widens its beam until a good part of it lies outside of the radius.
  for (size_t beam = beam_for(wanted); beam <= kBeamMax; beam *= kBeamGrowth) {
    const auto found = graph_.search(
        probe.origin(),
        {.beam = beam,
         .wanted = is_range ? 0 : wanted.count + wanted.count / 2,
         .filter = &filter,
         .visits_max = is_bounded
                           ? wanted.visits_max
                           : std::max(graph_.size() / kScannedPerVisit, beam * 2 * options_.m),
         .accepts_fewer = is_bounded},
        pace);
    if (!found || (is_range && found->size() < beam)) return false;
    if (is_range && (*found)[beam / 2].distance <= wanted.radius) continue;
    constexpr size_t kPrefetchedBlobs = 12;
    for (size_t i = 0; i < std::min(found->size(), kPrefetchedBlobs); ++i) {
      vectors_.prefetch_blob((*found)[i].id);
    }
    for (const Neighbor& next : *found) selection.offer(next.id);
    return true;
  }
  return false;
}

std::vector<Neighbor> VectorIndex::find(const Probe& probe, const Wanted& wanted,
                                        const DocumentFilter& filter, Pace& pace) {
  Selection selection(*this, probe, wanted, filter, pace);
  const VectorFilter passes = [&](VectorId id) { return any_holder(id, pace, filter); };
  if (uses_graph(wanted) && search_graph(probe, wanted, passes, selection, pace)) {
    selection.offer_all(unlinked_);
  } else {
    selection.offer_all(std::views::iota(VectorId{0}, vectors_.size()));
  }
  return selection.take_sorted();
}

std::vector<Neighbor> VectorIndex::find_among(std::span<const DocumentId> candidates,
                                              const Probe& probe, const Wanted& wanted,
                                              const DocumentFilter& filter, Pace& pace) {
  std::vector<DocumentId> holders;
  for (const DocumentId document : candidates) {
    if (vector_of(document) != kNoVector) holders.push_back(document);
    pace.step();
  }
  Selection selection(*this, probe, wanted, filter, pace);
  selection.offer_documents(holders);
  return selection.take_sorted();
}

}  // namespace quorate::redis::search
