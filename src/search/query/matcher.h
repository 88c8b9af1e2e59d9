// Matcher finds the documents of an Index that match a Query, and scores them.
//
// It takes candidates from the clause with the fewest documents, and tests each against the whole
// query by its Document. So the time depends on the most selective clause, not on the size of the
// index. The index must not change while the matcher exists. Errors: Refusal. Thread: the shard's.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "search/index/index.h"
#include "search/query/query.h"
#include "search/query/scoring.h"

namespace quorate::redis::search {

// What one clause has done on one shard, for FT.PROFILE. Its views belong to the query.
struct ClauseProfile {
  std::string_view type, term;
  uint64_t estimate = 0, tests = 0, matches = 0;
  uint64_t children = 0;

  void fields(this auto& self, auto& io) {
    io(self.type, self.term, self.estimate, self.tests, self.matches, self.children);
  }
};

class Matcher {
 public:
  Matcher(Index& index, const Query& query, Pace& pace);

  // Says that only these distinct documents can pass the filter.
  void restrict_to(std::vector<DocumentId> documents);
  // Calls `visit` with each match that passes the filter, and with its score.
  void visit(const DocumentFilter& filter, const std::function<void(DocumentId, double)>& visit);
  // Returns the document's distance for Query::vectors[vector], if it is within the radius.
  std::optional<double> distance(size_t vector, DocumentId id);
  // The highest score that it has reported, or 0.
  double best_score() const { return best_score_; }
  // Returns all clauses in preorder.
  std::vector<ClauseProfile> profile() const;

 private:
  struct UnionMatch {
    double score = 0;
    const void* last_child = nullptr;  // A child may have a candidate more than once.
  };
  using UnionMatches = boost::unordered_flat_map<DocumentId, UnionMatch>;

  struct Node {
    const Clause* clause = nullptr;
    std::vector<Node> children = {};
    std::vector<const Term*> terms = {};  // sorted by address
    // The document frequencies of a word, and of all its forms and synonyms together. Each is the
    // highest of any field, which approximates Redis's frequency in the whole index.
    size_t with_word = 0, with_forms = 0;
    std::vector<NumberRange> ranges = {};
    std::vector<DocumentId> near_shape = {};
    size_t cost = 0;  // about the number of candidates
    bool has_vectors = false;
    bool has_other_forms = false;
    bool is_inflected = false;  // It looks for all forms of a word that differs from its stem.
    mutable uint64_t tested = 0, matched = 0;
    // For a union: how often its children have been tested, and all its matches once they are
    // known.
    mutable size_t tests = 0;
    mutable std::unique_ptr<UnionMatches> matches = nullptr;
  };
  using VisitDocument = std::function<void(DocumentId)>;

  Node compile(const Clause& clause);
  void expand(const Clause& clause, FieldId field, std::vector<const Term*>& terms);
  void find_terms(Node& node);
  void visit_candidates(const Node& node, const VisitDocument& visit);
  void visit_distinct_candidates(const VisitDocument& visit);
  std::vector<Neighbor> nearest(const DocumentFilter& filter);

  // Returns the score if the document matches.
  std::optional<double> test(const Node& node, DocumentId id);
  std::optional<double> evaluate(const Node& node, DocumentId id);
  std::optional<double> test_all(const Node& node, DocumentId id);
  std::optional<double> test_any(const Node& node, DocumentId id);
  void collect_matches(const Node& node);
  double score_of(const Node& node, const Document& document, FieldId field, double frequency,
                  size_t documents) const;
  std::optional<double> test_terms(const Node& node, const Document& document);
  std::optional<double> test_forms(const Node& node, const Document& document);
  double distance_of_words(const Document& document);
  bool test_numbers(const Node& node, const Document& document);
  template <class Visit>
  void visit_occurrences(const Node& node, const Document& document, Visit visit);
  void add_positions(const Node& node, const Document& document, std::vector<uint32_t>& positions);
  std::vector<std::vector<uint32_t>> positions_of_children(const Node& node,
                                                           const Document& document);
  bool are_close(const Node& node, const Document& document);

  Index& index_;
  const Query& query_;
  Pace& pace_;
  const Scoring scoring_{index_, query_};
  double best_score_ = 0;
  std::vector<Probe> probes_;  // for Query::vectors
  size_t expansions_ = 0;
  Node root_;
  std::optional<std::vector<DocumentId>> candidates_;  // if they are fewer than those of the root
};

}  // namespace quorate::redis::search
