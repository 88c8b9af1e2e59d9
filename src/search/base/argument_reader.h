// ArgumentReader consumes the arguments of a search command from the front. `option` names the
// option whose argument is read, for the error. Errors: all functions throw Refusal.
#pragma once

#include <algorithm>
#include <cstdint>
#include <initializer_list>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "quorate/object/counter.h"
#include "quorate/protocol/table/command_table.h"

#include "search/base/refusal.h"
#include "search/base/value.h"

namespace quorate::redis::search {

class ArgumentReader {
 public:
  explicit ArgumentReader(Args args) : rest_(args) {}

  bool at_end() const { return rest_.empty(); }
  Args rest() const { return rest_; }

  // Consumes the next argument if it is this keyword, in any case.
  bool skip(std::string_view keyword) {
    if (at_end() || !same_name(rest_[0], keyword)) return false;
    rest_ = rest_.subspan(1);
    return true;
  }
  bool skip_any(std::initializer_list<std::string_view> keywords) {
    return std::ranges::any_of(keywords, [this](std::string_view word) { return skip(word); });
  }
  // Consumes one of the names, and returns the enumerator with its position.
  template <class Enum>
  std::optional<Enum> skip_name(std::span<const std::string_view> names) {
    for (size_t i = 0; i < names.size(); ++i) {
      if (skip(names[i])) return static_cast<Enum>(i);
    }
    return std::nullopt;
  }
  // Refuses the next argument if it is one of these options, which RediSearch has.
  void refuse_any(std::initializer_list<std::string_view> options) {
    for (const std::string_view option : options) {
      if (skip(option)) refuse_unsupported(option);
    }
  }

  std::string_view text(std::string_view option) { return take(1, option)[0]; }
  uint64_t count(std::string_view option, uint64_t least = 0, uint64_t most = INT64_MAX) {
    const auto number = object::parse_integer(text(option));
    if (!number) fail(option, "Could not convert argument to expected type");
    if (*number < 0 || static_cast<uint64_t>(*number) < least ||
        static_cast<uint64_t>(*number) > most) {
      fail(option, "Value is outside acceptable bounds (" + std::to_string(least) + " to " +
                       std::to_string(most) + ")");
    }
    return static_cast<uint64_t>(*number);
  }
  double number(std::string_view option) {
    const auto parsed = parse_number(text(option));
    if (!parsed) fail(option, "Could not convert argument to expected type");
    return *parsed;
  }
  // Reads a count, and that many arguments.
  Args list(std::string_view option, uint64_t most = kListMax) {
    return take(count(option, 0, most), option);
  }

  [[noreturn]] void fail_unknown() const {
    throw Refusal("Unknown argument `" + excerpt(rest_[0]) + "`");
  }
  [[noreturn]] static void fail(std::string_view option, const std::string& reason) {
    throw Refusal("Bad arguments for " + excerpt(option) + ": " + reason);
  }

 private:
  static constexpr uint64_t kListMax = 4096;

  Args take(uint64_t count, std::string_view option) {
    if (count > rest_.size()) fail(option, "Expected an argument, but none provided");
    const Args taken = rest_.first(count);
    rest_ = rest_.subspan(count);
    return taken;
  }

  Args rest_;
};

}  // namespace quorate::redis::search
