#include "search/index/field_vectors.h"

#include <boost/unordered/unordered_flat_set.hpp>

#include "quorate/runtime/assert.h"

namespace quorate::redis::search {

size_t FieldVectors::memory_bytes() const {
  const size_t ids = owners_.capacity() + owners_.size() + free_entries_.capacity();
  return index_.memory_bytes() + ids * sizeof(EntryId) +
         entries_.capacity() * sizeof(std::vector<EntryId>);
}

std::optional<double> FieldVectors::distance(const Probe& probe, DocumentId document, Pace& pace) {
  std::optional<double> least;
  for (const EntryId entry :
       has_entries_ ? entries_of(document) : std::span<const EntryId>(&document, 1)) {
    pace.step_bytes(probe.blob.size());
    const auto own = index_.distance(probe, entry);
    if (!least || own < least) least = own;
  }
  return least;
}

FieldVectors::EntryId FieldVectors::add_entry(DocumentId document) {
  if (free_entries_.empty()) {
    owners_.push_back(document);
    return static_cast<EntryId>(owners_.size() - 1);
  }
  const EntryId entry = free_entries_.back();
  free_entries_.pop_back();
  owners_[entry] = document;
  return entry;
}

// A vector that keeps its position in the document keeps its entry, and its place in the graph.
void FieldVectors::set(DocumentId document, std::span<const std::string> blobs, Pace& pace) {
  if (!has_entries_) {
    QUORATE_ASSERT(blobs.size() <= 1);
    if (blobs.empty()) return index_.remove(document, pace);
    return index_.set(document, blobs[0], pace);
  }
  if (document >= entries_.size()) entries_.resize(document + size_t{1});
  std::vector<EntryId>& own = entries_[document];
  for (; own.size() > blobs.size(); own.pop_back()) {
    index_.remove(own.back(), pace);
    free_entries_.push_back(own.back());
    pace.step();
  }
  for (size_t i = 0; i < blobs.size(); ++i, pace.step()) {
    if (i == own.size()) own.push_back(add_entry(document));
    index_.set(own[i], blobs[i], pace);
  }
  own.shrink_to_fit();
}

// The nearest entries may belong to few documents, so it asks for more until it has enough.
template <class FindEntries>
std::vector<Neighbor> FieldVectors::find_documents(Wanted wanted, const DocumentFilter& filter,
                                                   Pace& pace, FindEntries find_entries) {
  constexpr size_t kGrowth = 4;
  const DocumentFilter passes = [&](EntryId entry) { return filter(owners_[entry]); };
  for (const size_t count = wanted.count;; wanted.count *= kGrowth) {
    const std::vector<Neighbor> entries = find_entries(wanted, passes);
    std::vector<Neighbor> documents;
    boost::unordered_flat_set<DocumentId> seen;
    for (size_t i = 0; i < entries.size() && documents.size() < count; ++i, pace.step()) {
      const DocumentId owner = owners_[entries[i].id];
      if (seen.insert(owner).second) documents.push_back({entries[i].distance, owner});
    }
    if (documents.size() == count || entries.size() < wanted.count) return documents;
  }
}

std::vector<Neighbor> FieldVectors::find(const Probe& probe, const Wanted& wanted,
                                         const DocumentFilter& filter, Pace& pace) {
  if (!has_entries_) return index_.find(probe, wanted, filter, pace);
  return find_documents(wanted, filter, pace, [&](const Wanted& more, const auto& passes) {
    return index_.find(probe, more, passes, pace);
  });
}

std::vector<Neighbor> FieldVectors::find_among(std::span<const DocumentId> candidates,
                                               const Probe& probe, const Wanted& wanted,
                                               const DocumentFilter& filter, Pace& pace) {
  if (!has_entries_) return index_.find_among(candidates, probe, wanted, filter, pace);
  std::vector<EntryId> entries;
  for (const DocumentId document : candidates) {
    const std::span<const EntryId> own = entries_of(document);
    entries.insert(entries.end(), own.begin(), own.end());
    pace.step_bytes(own.size_bytes());
  }
  return find_documents(wanted, filter, pace, [&](const Wanted& more, const auto& passes) {
    return index_.find_among(entries, probe, more, passes, pace);
  });
}

}  // namespace quorate::redis::search
