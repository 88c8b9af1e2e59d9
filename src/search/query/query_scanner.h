// QueryScanner reads the tokens of a query for its parser.
//
// As in RediSearch, punctuation that has no meaning in the query language separates words like
// white space. Errors: it throws a Refusal that says where the query is malformed.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "search/query/query.h"

namespace quorate::redis::search {

class QueryScanner {
 public:
  QueryScanner(std::string_view text, const QueryOptions& options, Dialect dialect)
      : size_(text.size()), rest_(text), options_(options), dialect_(dialect) {}

  Dialect dialect() const { return dialect_; }
  // Fails in dialect 1.
  void require_dialect_2() const;

  // The input that is left. It may begin with white space.
  std::string_view rest() const { return rest_; }
  void advance(size_t bytes) { rest_.remove_prefix(bytes); }
  void skip_space();
  // Also skips punctuation without a meaning.
  void skip_separators();

  // These skip white space first.
  bool is_at(std::string_view token);
  bool skip(std::string_view token);
  void expect(std::string_view token);
  bool skip_keyword(std::string_view keyword);
  // Reads a name with its escapes removed, and fails if there is none.
  std::string name();
  // The same, but it may have dots, as LangChain sends them.
  std::string field_name();
  // Reads `$name`, and returns the parameter's value.
  std::string_view parameter();
  std::string name_or_parameter() { return is_at("$") ? std::string(parameter()) : name(); }
  // Reads a word as the index divides text into words.
  std::string word_or_parameter();
  // Whether a word begins right here.
  bool is_at_word() const { return !rest_.empty() && separator_bytes(rest_) == 0; }
  // Both also accept a parameter.
  double number();
  uint64_t count();
  // Reads a text in the quotes with which the input begins, and returns it with its escapes.
  std::string_view quoted();

  [[noreturn]] void fail(std::string_view problem = "Syntax error") const;
  [[noreturn]] void fail(std::string_view problem, std::string_view near) const;

 private:
  const size_t size_;
  std::string_view rest_;
  const QueryOptions& options_;
  const Dialect dialect_;
  size_t parameter_bytes_ = 0;  // A parameter counts at each use.
};

}  // namespace quorate::redis::search
