// Scoring has the formulas of the scorers, for the index of one shard and with its statistics.
//
// Matcher adds up the scores of the terms that match, and has the sum completed here. Only
// merge_parts() can normalize the scores of BM25STD.NORM. Source: the page "Scoring documents" of
// Redis's documentation. Thread: the shard's.
#pragma once

#include <cstddef>

#include "search/index/index.h"
#include "search/query/query.h"

namespace quorate::redis::search {

class Scoring {
 public:
  Scoring(const Index& index, const Query& query) : index_(index), query_(query) {}

  // Returns the score of a term that `documents` have, and this one `frequency` times in the field.
  double of_term(const Document& document, FieldId field, double frequency, size_t documents) const;
  // Returns the score of two alternatives that both match.
  double of_union(double one, double other) const;
  // Whether the score is to be divided by the distance between the words of the query.
  bool penalizes_distance() const;
  double of_document(const Document& document, double sum_of_terms, Pace& pace) const;

 private:
  const Index& index_;
  const Query& query_;
};

}  // namespace quorate::redis::search
