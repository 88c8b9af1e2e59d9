// FieldVectors has the vectors of one VECTOR field, of which a document may have several.
//
// A VectorIndex has one vector for each id. If the path of the field can select several values,
// those ids name *entries*, and each document has a list of entries. The distance of a document is
// that of its nearest vector. The functions are those of VectorIndex. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "search/index/definition.h"
#include "search/vector/vector_index.h"

namespace quorate::redis::search {

class FieldVectors {
 public:
  using Wanted = VectorIndex::Wanted;

  explicit FieldVectors(const Field& field)
      : has_entries_(field.source.path && !field.source.path->is_singular()),
        index_(field.vector) {}

  size_t memory_bytes() const;
  Probe probe(std::vector<double> components) const { return index_.probe(std::move(components)); }
  std::optional<double> distance(const Probe& probe, DocumentId document, Pace& pace);

  // Replaces all vectors of the document. REQUIRES: decode_vector() accepts each blob.
  void set(DocumentId document, std::span<const std::string> blobs, Pace& pace);
  void dispose(Pace& pace) { index_.dispose(pace); }

  size_t backlog() const { return index_.backlog(); }
  void link_next(Pace& pace) { index_.link_next(pace); }

  size_t cost(const Wanted& wanted) const { return index_.cost(wanted); }
  // Both return each document once.
  std::vector<Neighbor> find(const Probe& probe, const Wanted& wanted, const DocumentFilter& filter,
                             Pace& pace);
  std::vector<Neighbor> find_among(std::span<const DocumentId> candidates, const Probe& probe,
                                   const Wanted& wanted, const DocumentFilter& filter, Pace& pace);

 private:
  using EntryId = DocumentId;

  std::span<const EntryId> entries_of(DocumentId document) const {
    return document < entries_.size() ? std::span(entries_[document]) : std::span<const EntryId>();
  }
  EntryId add_entry(DocumentId document);
  template <class FindEntries>
  std::vector<Neighbor> find_documents(Wanted wanted, const DocumentFilter& filter, Pace& pace,
                                       FindEntries find_entries);

  const bool has_entries_;
  VectorIndex index_;
  std::vector<std::vector<EntryId>> entries_;  // by document
  std::vector<DocumentId> owners_;             // by entry
  std::vector<EntryId> free_entries_;
};

}  // namespace quorate::redis::search
