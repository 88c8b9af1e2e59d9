#include "search/index/term_dictionary.h"

namespace quorate::redis::search {
namespace {

size_t bytes_of_term(std::string_view text, std::string_view stem) {
  constexpr size_t kTermNodeBytes = 128, kStemNodeBytes = 80;
  return kTermNodeBytes + text.size() + (stem == text ? 0 : kStemNodeBytes + stem.size());
}

}  // namespace

void TermDictionary::visit_inflections(std::string_view word,
                                       const std::function<void(const Term&)>& visit) const {
  const auto visit_word = [&](std::string_view text) {
    if (const auto found = terms_.find(text); found != terms_.end()) visit(found->second);
  };
  visit_word(word);
  const std::string stem = stem_of(word);
  if (stem != word) visit_word(stem);
  for (auto at = stems_.lower_bound({stem, {}}); at != stems_.end() && at->first == stem; ++at) {
    visit_word(at->second);
  }
}

Term& TermDictionary::find_or_add(std::string text) {
  const auto [at, is_new] = terms_.try_emplace(std::move(text));
  Term& term = at->second;
  if (!is_new) return term;
  term.text = at->first;
  term.field = field_;
  std::string stem = stem_of(term.text);
  bytes_ += bytes_of_term(term.text, stem);
  if (stem != term.text) stems_.emplace(std::move(stem), term.text);
  return term;
}

void TermDictionary::erase_if_unused(const Term& term) {
  if (!term.documents.empty() || &term == &missing_) return;
  std::string stem = stem_of(term.text);
  bytes_ -= bytes_of_term(term.text, stem);
  stems_.erase({std::move(stem), term.text});
  terms_.erase(terms_.find(term.text));
}

void TermDictionary::dispose(Pace& pace) {
  for (; !stems_.empty(); pace.step()) stems_.erase(stems_.begin());
  for (; !terms_.empty(); pace.step()) terms_.erase(terms_.begin());
}

}  // namespace quorate::redis::search
