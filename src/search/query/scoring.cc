#include "search/query/scoring.h"

#include <algorithm>
#include <cmath>

namespace quorate::redis::search {

double Scoring::of_term(const Document& document, FieldId field, double frequency,
                        size_t documents) const {
  const double weight = index_.definition().fields[field].weight, weighted = weight * frequency;
  const auto all = static_cast<double>(index_.size());
  const double with_term = std::min(all, static_cast<double>(documents));
  const double mean_words = static_cast<double>(index_.words()) / all;
  switch (query_.scorer) {
    case Scorer::tf_idf:
    case Scorer::tf_idf_by_length:
      return weighted * std::logb(1 + all / with_term);
    case Scorer::old_bm25: {
      constexpr double kSaturation = 1.2F;  // Redis has it in single precision.
      return std::logb(1 + all / with_term) * weighted /
             (weighted + kSaturation * (1 + mean_words) / 2);
    }
    case Scorer::dismax:
      return weighted;
    case Scorer::document_score:
    case Scorer::hamming:
      return 0;
    case Scorer::bm25:
    case Scorer::bm25_normalized:
    case Scorer::bm25_tanh:
      break;
  }
  constexpr double kSaturation = 1.2, kLengthWeight = 0.75;
  const double rarity = std::log(1 + (all - with_term + 0.5) / (with_term + 0.5));
  const double length = static_cast<double>(document.positions.size()) / mean_words;
  return weight * rarity * frequency * (kSaturation + 1) /
         (frequency + kSaturation * (1 - kLengthWeight + kLengthWeight * length));
}

double Scoring::of_union(double one, double other) const {
  return query_.scorer == Scorer::dismax ? std::max(one, other) : one + other;
}

bool Scoring::penalizes_distance() const {
  return query_.scorer == Scorer::tf_idf || query_.scorer == Scorer::tf_idf_by_length ||
         query_.scorer == Scorer::old_bm25;
}

double Scoring::of_document(const Document& document, double sum_of_terms, Pace& pace) const {
  const double score = sum_of_terms * document.score;
  switch (query_.scorer) {
    case Scorer::bm25:
    case Scorer::bm25_normalized:
    case Scorer::old_bm25:
      return score;
    case Scorer::bm25_tanh:
      return std::tanh(score / query_.tanh_factor);
    case Scorer::dismax:
      return sum_of_terms;
    case Scorer::document_score:
      return document.score;
    case Scorer::hamming:  // It compares payloads, and a document without one scores 0.
      return 0;
    case Scorer::tf_idf:
    case Scorer::tf_idf_by_length:
      break;
  }
  // Rounding makes the length independent of the order of the terms in memory.
  double highest = 0, length = 0;
  for (size_t i = 0; i < document.terms.size(); ++i, pace.step()) {
    const double frequency = index_.definition().fields[document.terms[i].term->field].weight *
                             static_cast<double>(document.positions_of(i).size());
    highest = std::max(highest, frequency);
    length += frequency;
  }
  return score / (query_.scorer == Scorer::tf_idf ? highest : static_cast<float>(length));
}

}  // namespace quorate::redis::search
