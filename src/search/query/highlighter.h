// Highlighter implements HIGHLIGHT and SUMMARIZE of FT.SEARCH. It finds the words of a query in the
// TEXT values of results, puts tags around them, and cuts a value down to the fragments with them.
//
// It works on the values alone, so the node that was asked runs it, and only for the page that it
// returns. Errors: Refusal. Thread: one at a time.
#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "search/base/argument_reader.h"
#include "search/base/pace.h"
#include "search/query/selection.h"
#include "search/text/stemmer.h"

namespace quorate::redis::search {

struct HighlightOptions {
  // The fields of each option. An empty list stands for all fields.
  std::optional<std::vector<FieldId>> highlighted, summarized;
  std::string open_tag = "<b>", close_tag = "</b>", separator = "... ";
  size_t fragments = 3, context_words = 20;

  bool is_used() const { return highlighted || summarized; }
  // Consumes HIGHLIGHT or SUMMARIZE with its arguments. Returns false if neither is next.
  bool parse(ArgumentReader& in, const Definition& definition);
  // Refuses a selection of JSON documents that returns no single texts.
  void check(const Definition& definition, const Selection& selection) const;
};

class Highlighter {
 public:
  // The arguments must outlive this object.
  Highlighter(const Definition& definition, const Selection& selection,
              const HighlightOptions& options, Pace& pace);

  void apply(Row& row);

 private:
  // A word of a value, by its offsets, and the clause that it matches, if any.
  struct Token {
    size_t begin = 0, end = 0;
    const Clause* match = nullptr;
  };
  // The tokens from `first` to `last`, which both match.
  struct Fragment {
    size_t first = 0, last = 0;
    size_t matches = 0, distinct_matches = 0;
  };
  struct Marking {
    bool has_tags = false;
    bool is_fragment = false;  // It reaches only as far as its tokens, and has single spaces.
  };
  using Clauses = std::multimap<std::string, const Clause*, std::less<>>;

  void collect(const Clause& clause);
  std::optional<FieldId> field_of(std::string_view name) const;
  const Clause* match_of(FieldId field, const std::string& word);
  std::vector<Token> tokens_of(FieldId field, std::string_view text);
  std::vector<Fragment> best_fragments(std::span<const Token> tokens);
  std::string summary(std::string_view text, std::span<const Token> tokens, bool has_tags);
  void append(std::string& to, std::string_view text);
  std::string marked(std::string_view text, std::span<const Token> tokens, Marking marking);

  const Definition& definition_;
  const Selection& selection_;
  const HighlightOptions& options_;
  Pace& pace_;
  Stemmer stemmer_;
  Clauses words_, stems_;
  std::vector<const Clause*> patterns_;
  size_t written_bytes_ = 0;
};

}  // namespace quorate::redis::search
