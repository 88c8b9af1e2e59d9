// These functions read and write *canonical* JSON text, which is the text that JSON.GET returns: it
// has no white space or duplicate members, the fewest escapes, and the shortest form of each
// number. Equal strings therefore have equal bytes.
//
// A `value` is the canonical text of one value. A *name* is the canonical text of a string without
// its quotes. Thread: pure functions.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <variant>

#include "quorate/object/codec.h"

namespace quorate::redis::json {

// The limits of docs/reference/limits.md. The depth counts nested arrays and objects.
inline constexpr unsigned kDepthMax = 128;
inline constexpr size_t kArgumentBytesMax = size_t{64} << 20;
inline constexpr size_t kDocumentBytesMax = size_t{256} << 20;
inline constexpr size_t kTextBytesMax = size_t{512} << 20;

// Ends a command that cannot go on. what() is the error reply. It is thrown only before the command
// has changed its key.
class Refusal : public std::runtime_error {
 public:
  using std::runtime_error::runtime_error;
};

enum class Kind : uint8_t { null, boolean, number, string, array, object };

inline Kind kind_of(std::string_view value) {
  switch (value.empty() ? 'n' : value.front()) {
    case 'n':
      return Kind::null;
    case 't':
    case 'f':
      return Kind::boolean;
    case '"':
      return Kind::string;
    case '[':
      return Kind::array;
    case '{':
      return Kind::object;
    default:
      return Kind::number;
  }
}
inline bool is_container(std::string_view value) { return kind_of(value) >= Kind::array; }

// Returns the value with which the text begins.
std::string_view first_value(std::string_view text);
// Returns what stands between the quotes or brackets.
inline std::string_view inside(std::string_view value) { return value.substr(1, value.size() - 2); }

void append_name(std::string& out, std::string_view plain);
std::string unescape(std::string_view name);

// An integer is in the range of int64_t or uint64_t, and a double is finite.
using Number = std::variant<object::Int128, double>;
Number number_of(std::string_view value);
double as_double(const Number& number);
std::optional<int64_t> as_int64(const Number& number);
std::partial_ordering compare(const Number& left, const Number& right);
void append_number(std::string& out, const Number& number);

// The options of JSON.GET.
struct Layout {
  std::string_view indent, newline, space;

  bool is_compact() const { return indent.empty() && newline.empty() && space.empty(); }
};
std::string lay_out(std::string_view value, const Layout& layout);

// Throws if a reply of that size would exceed kTextBytesMax.
void check_reply_bytes(size_t bytes);

}  // namespace quorate::redis::json
