// ArrayFilter decides which values ARGREP returns, by one or several predicates on their bytes.
//
// A regular expression has RE2's syntax, adapted to the POSIX expressions of Redis: a backslash in
// brackets is a literal, `\<` and `\>` are word boundaries, and `{,n}` means `{0,n}`.
//
// Errors are the texts of replies. Thread: one.
#pragma once

#include <cstddef>
#include <cstdint>
#include <expected>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/runtime/clock.h"

namespace re2 {
class RE2;
}  // namespace re2

namespace quorate::redis {

class ArrayFilter {
 public:
  enum class Kind : uint8_t { exact, substring, glob, regex };
  struct Options {
    bool needs_all = false;  // Otherwise one predicate is enough.
    bool ignores_case = false;
  };

  explicit ArrayFilter(const runtime::Clock& clock) : clock_(clock) {}

  bool empty() const { return predicates_.empty(); }
  // REQUIRES: `text` outlives this object.
  std::expected<void, std::string_view> add(Kind kind, std::string_view text);
  // It must be called once, after the last add() and before matches().
  std::expected<void, std::string> compile(Options options);
  bool matches(std::string_view value);
  // Whether large regular expressions have been given up on, so that the results are incomplete.
  bool is_too_slow() const { return is_too_slow_; }

 private:
  struct Predicate {
    Kind kind;
    std::string_view text;
    std::string folded = {};  // The text in lower case, if case is ignored.
    std::shared_ptr<const re2::RE2> regex = nullptr;
  };

  bool holds(const Predicate& predicate, std::string_view value);
  bool can_afford(std::string_view value) const;

  const runtime::Clock& clock_;
  std::vector<Predicate> predicates_;
  Options options_;
  std::string folded_;
  size_t instructions_ = 0;  // the compiled size of all regular expressions together
  uint64_t began_us_ = 0;
  bool is_too_slow_ = false;
};

}  // namespace quorate::redis
