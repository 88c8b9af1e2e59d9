// TermDictionary has the words of one TEXT field, or the tags of one TAG field, in their order, and
// for each the documents that contain it (its postings). Thread: the shard's.
#pragma once

#include <boost/container/small_vector.hpp>
#include <cstddef>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "search/base/pace.h"
#include "search/index/definition.h"
#include "search/text/stemmer.h"
#include "search/vector/record_array.h"

namespace quorate::redis::search {

struct Term {
  std::string_view text;
  FieldId field = 0;
  // In no order, so that a document is removed in constant time.
  boost::container::small_vector<DocumentId, 2> documents;
};

class TermDictionary {
 public:
  using Terms = std::map<std::string, Term, std::less<>>;

  // `stemmer` is null if the field's words are not stemmed.
  TermDictionary(FieldId field, Stemmer* stemmer) : field_(field), stemmer_(stemmer) {
    missing_.field = field;
  }

  const Terms& terms() const { return terms_; }
  // The pseudo-term of the documents that lack the field (INDEXMISSING).
  Term& missing() { return missing_; }
  size_t memory_bytes() const { return bytes_; }
  // Calls `visit` for the word and for the terms that have the same stem, perhaps more than once.
  void visit_inflections(std::string_view word,
                         const std::function<void(const Term&)>& visit) const;

  // A term keeps its address until it is erased.
  Term& find_or_add(std::string text);
  void erase_if_unused(const Term& term);
  void dispose(Pace& pace);

 private:
  std::string stem_of(std::string_view word) const {
    return stemmer_ == nullptr ? std::string(word) : stemmer_->stem(word);
  }

  const FieldId field_;
  Stemmer* const stemmer_;
  Terms terms_;
  // Pairs of a stem and a word that differs from it.
  std::set<std::pair<std::string, std::string_view>> stems_;
  Term missing_;
  size_t bytes_ = 0;
};

}  // namespace quorate::redis::search
