#include "search/query/highlighter.h"

#include <algorithm>
#include <set>
#include <tuple>

#include "search/index/key_reader.h"

namespace quorate::redis::search {
namespace {

// As in Redis, the context of a fragment is measured in bytes, with this many for a word.
constexpr size_t kBytesPerContextWord = 6;

std::vector<FieldId> parse_marked_fields(ArgumentReader& in, const Definition& definition) {
  std::vector<FieldId> fields;
  if (!in.skip("FIELDS")) return fields;
  for (const std::string_view name : in.list("FIELDS")) {
    const auto field = definition.find(name);
    if (!field) throw Refusal("Property `" + excerpt(name) + "` is not in schema");
    fields.push_back(*field);
  }
  return fields;
}

bool covers_field(const std::optional<std::vector<FieldId>>& fields, FieldId field) {
  return fields && (fields->empty() || std::ranges::count(*fields, field) != 0);
}

std::string with_single_spaces(std::string_view text) {
  std::string plain;
  for (const char byte : text) {
    if (!is_space(byte) || !plain.ends_with(' ')) plain += is_space(byte) ? ' ' : byte;
  }
  return plain;
}

}  // namespace

bool HighlightOptions::parse(ArgumentReader& in, const Definition& definition) {
  if (in.skip("HIGHLIGHT")) {
    highlighted = parse_marked_fields(in, definition);
    if (in.skip("TAGS")) {
      open_tag = in.text("TAGS");
      close_tag = in.text("TAGS");
    }
    return true;
  }
  if (!in.skip("SUMMARIZE")) return false;
  summarized = parse_marked_fields(in, definition);
  for (;;) {
    if (in.skip("FRAGS")) {
      fragments = in.count("FRAGS", 1, UINT16_MAX);
    } else if (in.skip("LEN")) {
      context_words = in.count("LEN", 0, INT32_MAX);
    } else if (in.skip("SEPARATOR")) {
      separator = in.text("SEPARATOR");
    } else {
      return true;
    }
  }
}

void HighlightOptions::check(const Definition& definition, const Selection& selection) const {
  if (!is_used() || !definition.on_json) return;
  if (selection.all_values || selection.columns.empty())
    throw Refusal("HIGHLIGHT/SUMMARIZE on JSON indexes requires RETURN with explicit field names");
  if (selection.json_arrays) refuse_unsupported("HIGHLIGHT/SUMMARIZE on JSON with DIALECT 3 or 4");
  for (const Column& column : selection.columns) {
    if (column.source.path && !column.source.path->is_singular()) {
      throw Refusal(
          "HIGHLIGHT/SUMMARIZE is not supported for JSON fields with multi-value JSONPath");
    }
  }
}

Highlighter::Highlighter(const Definition& definition, const Selection& selection,
                         const HighlightOptions& options, Pace& pace)
    : definition_(definition),
      selection_(selection),
      options_(options),
      pace_(pace),
      stemmer_(definition.language) {
  collect(selection.query.filter);
}

void Highlighter::collect(const Clause& clause) {
  if (clause.kind == Clause::Kind::negation) return;
  for (const Clause& child : clause.children) collect(child);
  if (!clause.is_text()) return;
  pace_.step(8 * (1 + clause.synonyms.size()));
  if (clause.is_pattern()) return patterns_.push_back(&clause);
  words_.emplace(clause.text, &clause);
  for (const std::string& synonym : clause.synonyms) words_.emplace(synonym, &clause);
  if (clause.match == TermMatch::stem) stems_.emplace(stemmer_.stem(clause.text), &clause);
}

// Returns the TEXT field whose value a result has under this name.
std::optional<FieldId> Highlighter::field_of(std::string_view name) const {
  pace_.step(selection_.columns.size() + definition_.fields.size());
  const auto column = std::ranges::find(selection_.columns, name, &Column::name);
  if (column != selection_.columns.end()) name = column->source.identifier;
  for (size_t i = 0; i < definition_.fields.size(); ++i) {
    const Field& field = definition_.fields[i];
    if (field.type == FieldType::text && field.source.identifier == name)
      return static_cast<FieldId>(i);
  }
  return std::nullopt;
}

const Clause* Highlighter::match_of(FieldId field, const std::string& word) {
  if (definition_.fields[field].no_index || definition_.is_stop_word(word)) return nullptr;
  const auto searches_field = [&](const Clause* clause) {
    const std::vector<FieldId>& fields = selection_.query.text_fields[clause->field_set];
    pace_.step_bytes(fields.size());
    return std::ranges::count(fields, field) != 0;
  };
  const auto find_in = [&](const Clauses& clauses, const std::string& text) -> const Clause* {
    for (auto [at, end] = clauses.equal_range(text); at != end; ++at) {
      if (searches_field(at->second)) return at->second;
    }
    return nullptr;
  };
  if (const Clause* const clause = find_in(words_, word)) return clause;
  if (!stems_.empty() && !definition_.fields[field].no_stem) {
    if (const Clause* const clause = find_in(stems_, word)) return clause;
    if (const Clause* const clause = find_in(stems_, stemmer_.stem(word))) return clause;
  }
  for (const Clause* const clause : patterns_) {
    pace_.step_bytes(word.size() * clause->text.size());
    if (clause->fits_pattern(word) && searches_field(clause)) return clause;
  }
  return nullptr;
}

std::vector<Highlighter::Token> Highlighter::tokens_of(FieldId field, std::string_view text) {
  std::vector<Token> tokens;
  for (std::string_view rest = text; !rest.empty(); pace_.step(8)) {
    if (const size_t bytes = separator_bytes(rest); bytes != 0) {
      rest.remove_prefix(bytes);
      continue;
    }
    const size_t begin = text.size() - rest.size();
    const Clause* const match = match_of(field, lower_case(take_word(rest)));
    tokens.push_back({begin, text.size() - rest.size(), match});
  }
  return tokens;
}

// Matches that are near each other form a fragment. Those with the most words of the query are
// chosen, and are returned in the order of the text.
std::vector<Highlighter::Fragment> Highlighter::best_fragments(std::span<const Token> tokens) {
  constexpr size_t kGapWordsMax = 8;
  std::vector<Fragment> fragments;
  std::set<const Clause*> distinct;
  for (size_t i = 0; i < tokens.size(); ++i, pace_.step()) {
    if (tokens[i].match == nullptr) continue;
    if (fragments.empty() || i - fragments.back().last > kGapWordsMax + 1 ||
        i - fragments.back().first > std::max(options_.context_words, kGapWordsMax)) {
      fragments.push_back({.first = i});
      distinct.clear();
    }
    distinct.insert(tokens[i].match);
    Fragment& fragment = fragments.back();
    fragment = {fragment.first, i, fragment.matches + 1, distinct.size()};
  }
  std::ranges::stable_sort(fragments, [&](const Fragment& one, const Fragment& other) {
    pace_.step();
    return std::tie(one.distinct_matches, one.matches) >
           std::tie(other.distinct_matches, other.matches);
  });
  fragments.resize(std::min(fragments.size(), options_.fragments));
  std::ranges::sort(fragments, {}, &Fragment::first);
  return fragments;
}

void Highlighter::append(std::string& to, std::string_view text) {
  written_bytes_ += text.size();
  if (written_bytes_ > kPartResultBytesMax) throw Refusal(kResultTooLarge);
  to += text;
  pace_.step_bytes(text.size());
}

std::string Highlighter::marked(std::string_view text, std::span<const Token> tokens,
                                Marking marking) {
  std::string result;
  size_t done = marking.is_fragment ? tokens.front().begin : 0;
  const auto copy_until = [&](size_t end) {
    const std::string_view piece = text.substr(done, end - done);
    append(result, marking.is_fragment ? with_single_spaces(piece) : std::string(piece));
    done = end;
  };
  for (const Token& token : tokens) {
    if (token.match == nullptr || !marking.has_tags) continue;
    copy_until(token.begin);
    append(result, options_.open_tag);
    copy_until(token.end);
    append(result, options_.close_tag);
  }
  copy_until(marking.is_fragment ? tokens.back().end : text.size());
  return result;
}

// A value without a match is cut down to its beginning.
std::string Highlighter::summary(std::string_view text, std::span<const Token> tokens,
                                 bool has_tags) {
  const Marking marking{.has_tags = has_tags, .is_fragment = true};
  const std::vector<Fragment> fragments = best_fragments(tokens);
  if (fragments.empty()) {
    const size_t bytes = options_.fragments * options_.context_words * kBytesPerContextWord;
    if (text.size() <= bytes) return with_single_spaces(text);
    const auto end = std::ranges::upper_bound(tokens, bytes, {}, &Token::end);
    return end == tokens.begin() ? "" : marked(text, {tokens.begin(), end}, marking);
  }
  std::string result;
  size_t unused = 0;  // the first token that no fragment has shown
  for (size_t i = 0; i < fragments.size(); ++i) {
    auto [first, last, matches, distinct_matches] = fragments[i];
    const size_t inner_words = std::min(last + 1 - first - matches, options_.context_words);
    const size_t reach = (options_.context_words - inner_words) / 2 * kBytesPerContextWord;
    const size_t begin = tokens[first].begin, end = tokens[last].end;
    const size_t next = i + 1 < fragments.size() ? fragments[i + 1].first : tokens.size();
    while (first > unused && begin - tokens[first - 1].begin <= reach) --first;
    while (last + 1 < next && tokens[last + 1].end - end <= reach) ++last;
    result += marked(text, tokens.subspan(first, last + 1 - first), marking);
    append(result, options_.separator);
    unused = last + 1;
  }
  return result;
}

void Highlighter::apply(Row& row) {
  for (auto& [name, value] : row) {
    const std::string* const text = value.string();
    const auto field = field_of(name);
    if (!field || text == nullptr || text->size() > kIndexedBytesMax) continue;
    if (definition_.on_json && text->starts_with("[\"")) continue;  // It is an array of texts.
    const bool has_tags = covers_field(options_.highlighted, *field);
    if (covers_field(options_.summarized, *field)) {
      value = {summary(*text, tokens_of(*field, *text), has_tags)};
    } else if (has_tags) {
      value = {marked(*text, tokens_of(*field, *text), {.has_tags = true})};
    }
  }
}

}  // namespace quorate::redis::search
