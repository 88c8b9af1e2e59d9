// Index is one search index over the keys of one shard, in memory. It has a Document for each key,
// and for each field a TermDictionary, a NumberIndex, FieldVectors or a ShapeIndex.
//
// A removed document leaves nothing behind, so there is no garbage collection. The index does not
// read keys itself; LiveIndex keeps it current. Thread: the shard's.
// See docs/internals/search.md.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <set>
#include <string_view>
#include <utility>
#include <vector>

#include "search/index/document.h"
#include "search/index/field_vectors.h"
#include "search/index/key_reader.h"
#include "search/index/number_index.h"

namespace quorate::redis::search {

class Index {
 public:
  explicit Index(std::shared_ptr<const Definition> definition);
  Index(const Index&) = delete;
  Index& operator=(const Index&) = delete;

  const Definition& definition() const { return *definition_; }

  // Adds or replaces the document of the key. `values` is what KeyReader has read.
  void put(const object::Key& key, const std::vector<FieldValues>& values, uint64_t expiry_ms,
           double score, Pace& pace);
  void remove(std::string_view key, Pace& pace);
  // Frees the memory in slices. Only the destructor may follow.
  void dispose(Pace& pace);

  size_t size() const { return ids_.size(); }
  // Documents below this id exist, but some may not be live.
  DocumentId end() const { return static_cast<DocumentId>(documents_.size()); }
  const Document& document(DocumentId id) const { return documents_[id]; }
  std::optional<DocumentId> find(std::string_view key) const {
    const auto known = ids_.find(key);
    return known == ids_.end() ? std::nullopt : std::optional(known->second);
  }
  // Pairs of an expiry time and a document, for the documents that have one.
  const std::set<std::pair<uint64_t, DocumentId>>& expiries() const { return expiries_; }
  // The number of words in all documents.
  uint64_t words() const { return words_; }
  // Is free for one query at a time.
  VisitedSet& visited() { return visited_; }

  // Whether the word differs from its stem.
  bool is_inflected(std::string_view word) { return stemmer_.stem(word) != word; }
  TermDictionary& terms(FieldId field) { return fields_[field].terms; }
  const NumberIndex& numbers(FieldId field) const { return fields_[field].numbers; }
  // Returns null unless it is a VECTOR field.
  FieldVectors* vectors(FieldId field) { return fields_[field].vectors.get(); }
  // REQUIRES: it is a GEOSHAPE field.
  const ShapeIndex& shapes(FieldId field) const { return *fields_[field].shapes; }
  // Returns a field whose graph has a backlog, or null.
  FieldVectors* vectors_with_backlog();

  // The memory of vectors is what is allocated, and the rest is an estimate.
  size_t memory_bytes() const;
  size_t vector_bytes() const;

 private:
  struct FieldIndex {
    FieldIndex(FieldId field, Stemmer* stemmer) : terms(field, stemmer) {}

    TermDictionary terms;
    NumberIndex numbers;
    std::unique_ptr<FieldVectors> vectors;
    std::unique_ptr<ShapeIndex> shapes;
  };
  using Tokens = std::vector<std::pair<Term*, uint32_t>>;  // terms and their positions

  DocumentId id_for(const object::Key& key);
  void set_expiry(DocumentId id, uint64_t expiry_ms);
  void add_words(FieldId field, std::string_view text, uint32_t& position, Tokens& tokens,
                 Pace& pace);
  void add_tags(FieldId field, std::string_view text, Tokens& tokens, Pace& pace);
  void add_postings(DocumentId id, Tokens tokens, Pace& pace);
  void add_values(DocumentId id, const std::vector<FieldValues>& values, Pace& pace);
  void remove_values(DocumentId id, Pace& pace);

  const std::shared_ptr<const Definition> definition_;
  Stemmer stemmer_;
  std::deque<FieldIndex> fields_;
  std::deque<Document> documents_;
  std::vector<DocumentId> free_ids_;
  boost::unordered_flat_map<std::string_view, DocumentId, std::hash<std::string_view>> ids_;
  std::set<std::pair<uint64_t, DocumentId>> expiries_;
  uint64_t words_ = 0;
  size_t document_bytes_ = 0;
  VisitedSet visited_;
};

}  // namespace quorate::redis::search
