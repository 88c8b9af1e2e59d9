// These functions build rows of the directive table, one function per type of value. A `field` is a
// pointer to a member of Config, or a function that returns a reference into a Config.
//
// Thread: pure functions.
#pragma once

#include <cstdint>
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

template <class Field>
Directive yes_no(std::string_view name, Field field, uint16_t flags, std::string_view summary) {
  return {name,
          "",
          "yes or no",
          flags,
          summary,
          [field](Config& config, Words words) -> runtime::Status {
            const auto value = parse_yes_no(words[0]);
            if (!value) return std::unexpected(value.error());
            std::invoke(field, config) = *value;
            return {};
          },
          [field](const Config& config) { return std::invoke(field, config) ? "yes" : "no"; }};
}

template <class Field>
Directive integer(std::string_view name, Field field, int64_t min, int64_t max, uint16_t flags,
                  std::string_view summary) {
  return {name,
          "",
          std::to_string(min) + ".." + std::to_string(max),
          flags,
          summary,
          [field, min, max](Config& config, Words words) -> runtime::Status {
            const auto value = parse_integer(words[0], min, max);
            if (!value) return std::unexpected(value.error());
            std::invoke(field, config) = static_cast<ValueOf<Field>>(*value);
            return {};
          },
          [field](const Config& config) { return std::to_string(std::invoke(field, config)); }};
}

template <class Field>
Directive memory(std::string_view name, Field field, uint64_t min, uint64_t max, uint16_t flags,
                 std::string_view summary) {
  return {name,
          "",
          "bytes",
          flags,
          summary,
          [field, min, max](Config& config, Words words) -> runtime::Status {
            const auto value = parse_memory(words[0], min, max);
            if (!value) return std::unexpected(value.error());
            std::invoke(field, config) = *value;
            return {};
          },
          [field](const Config& config) { return std::to_string(std::invoke(field, config)); }};
}

template <class Field>
Directive text(std::string_view name, Field field, uint16_t flags, std::string_view summary) {
  return {name,
          "",
          "text",
          flags,
          summary,
          [field](Config& config, Words words) -> runtime::Status {
            std::invoke(field, config) = std::string(words[0]);
            return {};
          },
          [field](const Config& config) { return std::invoke(field, config); }};
}

template <class Field>
Directive choice(std::string_view name, Field field, std::vector<std::string_view> names,
                 uint16_t flags, std::string_view summary) {
  return {name,
          "",
          join(names, ", "),
          flags,
          summary,
          [field, names](Config& config, Words words) -> runtime::Status {
            const auto value = parse_choice(words[0], names);
            if (!value) return std::unexpected(value.error());
            std::invoke(field, config) = static_cast<ValueOf<Field>>(*value);
            return {};
          },
          [field, names](const Config& config) {
            return std::string(names[static_cast<size_t>(std::invoke(field, config))]);
          }};
}

}  // namespace quorate::server
