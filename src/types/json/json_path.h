// The syntax tree and the parser of paths.
//
// The grammar is JSONPath (RFC 9535) with the additions of Redis: the operator =~, a dot before a
// bracket, more characters in unquoted names, and *legacy* paths, which lack the leading $.
// Thread: values.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace quorate::redis::json {

inline constexpr size_t kPathBytesMax = 64 << 10;
inline constexpr unsigned kFilterDepthMax = 32;

struct Expression;

struct Selector {
  enum class Type : uint8_t { name, index, wildcard, slice, filter };

  Type type = Type::wildcard;
  std::string name = {};                        // in canonical form (json_text.h)
  std::optional<int64_t> start = {}, end = {};  // An index is `start`.
  int64_t step = 1;
  std::shared_ptr<const Expression> filter = {};
};

struct Segment {
  bool descends = false;  // The selectors also apply to all descendants.
  std::vector<Selector> selectors = {};

  // Whether it selects one child at most.
  bool is_singular() const {
    return !descends && selectors.size() == 1 && selectors[0].type <= Selector::Type::index;
  }
};

struct Expression {
  enum class Type : uint8_t {
    // These have a value. A query is also true if it has a match.
    literal,
    relative_query,
    absolute_query,
    length,
    count,
    value,
    // These are true or false.
    any,
    all,
    negation,
    equal,
    less,
    less_or_equal,
    match,
    search,
  };

  Type type = Type::literal;
  std::vector<Expression> operands = {};
  std::vector<Segment> segments = {};
  std::string literal = {};  // canonical text

  bool is_query() const { return type == Type::relative_query || type == Type::absolute_query; }
};

struct Path {
  std::vector<Segment> segments;
  // Commands reply to a legacy path with one result instead of an array.
  bool is_legacy = false;
};

// Throws a Refusal if the path is malformed or beyond a limit.
Path parse_path(std::string_view text);

}  // namespace quorate::redis::json
