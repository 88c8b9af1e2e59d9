// These functions build rows of the directive table, one function per type of value. A `field` is a
// pointer to a member of Config, or a function that returns a reference into a Config.
//
// Thread: pure functions.
#pragma once

#include <cstdint>
#include <fmt/format.h>
#include <functional>
#include <limits>
#include <string>
#include <string_view>
#include <type_traits>
#include <vector>

#include "quorate/config/config_directives.h"

namespace quorate::server {

template <class Field>
using ValueOf = std::remove_cvref_t<std::invoke_result_t<Field, Config&>>;

struct PlainValue {
  std::string operator()(const auto& value) const { return fmt::format("{}", value); }
};

// Builds a directive that takes one word. `parse` turns that into a Result of the field's value,
// and `show` does the reverse.
template <class Field, class Parse, class Show = PlainValue>
Directive one_word(std::string_view name, Field field, std::string type, uint16_t flags,
                   std::string_view summary, Parse parse, Show show = {}) {
  const auto set = [field, parse](Config& config, Words words) -> runtime::Status {
    const auto value = parse(words[0]);
    if (!value) return std::unexpected(value.error());
    std::invoke(field, config) = static_cast<ValueOf<Field>>(*value);
    return {};
  };
  const auto get = [field, show](const Config& config) { return show(std::invoke(field, config)); };
  return {name, "", std::move(type), flags, summary, set, get};
}

template <class Field>
Directive yes_no(std::string_view name, Field field, uint16_t flags, std::string_view summary) {
  return one_word(name, field, "yes or no", flags, summary, parse_yes_no,
                  [](bool value) { return value ? "yes" : "no"; });
}

template <class Field>
Directive integer(std::string_view name, Field field, int64_t min, int64_t max, uint16_t flags,
                  std::string_view summary) {
  return one_word(name, field, std::to_string(min) + ".." + std::to_string(max), flags, summary,
                  std::bind_back(parse_integer, min, max));
}

template <class Field>
Directive memory(std::string_view name, Field field, uint64_t min, uint64_t max, uint16_t flags,
                 std::string_view summary) {
  return one_word(name, field, "bytes", flags, summary, std::bind_back(parse_memory, min, max));
}

template <class Field>
Directive text(std::string_view name, Field field, uint16_t flags, std::string_view summary) {
  return one_word(name, field, "text", flags, summary,
                  [](std::string_view word) { return runtime::Result<std::string_view>(word); });
}

template <class Field>
Directive choice(std::string_view name, Field field, std::vector<std::string_view> names,
                 uint16_t flags, std::string_view summary) {
  return one_word(
      name, field, join(names, ", "), flags, summary,
      [names](std::string_view word) { return parse_choice(word, names); },
      [names](auto value) { return std::string(names[static_cast<size_t>(value)]); });
}

}  // namespace quorate::server
