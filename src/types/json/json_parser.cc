#include "types/json/json_parser.h"

#include <algorithm>
#include <boost/container/small_vector.hpp>
#include <boost/unordered/unordered_flat_map.hpp>
#include <charconv>
#include <fmt/format.h>
#include <simdjson.h>
#include <utility>

namespace quorate::redis::json {
namespace {

namespace dom = simdjson::dom;

// A thread keeps the buffers for texts up to this size. They take about 14 times as much.
constexpr size_t kKeptParserBytes = 64 << 10;

bool has_duplicate_names(dom::object object) {
  constexpr size_t kFewNames = 24;
  boost::container::small_vector<std::string_view, kFewNames> names;
  uint64_t filter = 0;  // One bit for each name lets most of them skip the search.
  for (auto at = object.begin(), end = object.end(); at != end; ++at) {
    const std::string_view name = at.key();
    const size_t hash = name.empty() ? 0 : 7 * name.size() + 3 * name.front() + name.back();
    const uint64_t bit = uint64_t{1} << hash % 64;
    if ((filter & bit) != 0 && names.size() < kFewNames && std::ranges::count(names, name) != 0) {
      return true;
    }
    filter |= bit;
    names.push_back(name);
  }
  if (names.size() <= kFewNames) return false;
  std::ranges::sort(names);
  return std::ranges::adjacent_find(names) != names.end();
}

// Each function appends a comma after its value, and a container overwrites the last one.
class CanonicalWriter {
 public:
  explicit CanonicalWriter(std::string_view source) : has_escapes_(source.contains('\\')) {
    value_.text.reserve(source.size() + 1);
  }

  Value finish(dom::element root) && {
    write(root, 0);
    value_.text.pop_back();
    return std::move(value_);
  }

 private:
  void write(dom::element element, unsigned depth) {
    std::string& out = value_.text;
    switch (element.type()) {
      case dom::element_type::ARRAY: {
        const dom::array array = element.get_array().value_unsafe();
        out += '[';
        for (const dom::element child : array) write(child, depth + 1);
        close(']', depth + 1);
        break;
      }
      case dom::element_type::OBJECT:
        out += '{';
        write_members(element.get_object().value_unsafe(), depth + 1);
        close('}', depth + 1);
        break;
      case dom::element_type::STRING:
        write_string(element.get_string().value_unsafe());
        break;
      case dom::element_type::INT64:
        append_number(out, object::Int128{element.get_int64().value_unsafe()});
        break;
      case dom::element_type::UINT64:
        append_number(out, object::Int128{element.get_uint64().value_unsafe()});
        break;
      case dom::element_type::DOUBLE:
        append_number(out, element.get_double().value_unsafe());
        break;
      case dom::element_type::BOOL:
        out += element.get_bool().value_unsafe() ? "true" : "false";
        break;
      case dom::element_type::NULL_VALUE:
        out += "null";
        break;
    }
    out += ',';
  }

  void write_members(dom::object object, unsigned depth) {
    const auto write_member = [&](std::string_view name, dom::element value) {
      write_string(name);
      value_.text += ':';
      write(value, depth);
    };
    if (!has_duplicate_names(object)) {
      for (const auto member : object) write_member(member.key, member.value);
      return;
    }
    boost::unordered_flat_map<std::string_view, dom::element> last;
    for (const auto member : object) last[member.key] = member.value;
    for (const auto member : object) {
      if (const auto at = last.find(member.key); at != last.end()) {
        write_member(member.key, at->second);
        last.erase(at);
      }
    }
  }

  void write_string(std::string_view plain) {
    value_.text += '"';
    has_escapes_ ? append_name(value_.text, plain) : void(value_.text += plain);
    value_.text += '"';
  }

  void close(char bracket, unsigned depth) {
    if (value_.text.back() == ',') value_.text.pop_back();
    value_.text += bracket;
    value_.depth = std::max(value_.depth, depth);
  }

  const bool has_escapes_;
  Value value_;
};

bool is_huge_integer(std::string_view token) {
  const auto overflows = [token](auto number) {
    const auto [end, error] = std::from_chars(token.begin(), token.end(), number);
    return end == token.end() && error == std::errc::result_out_of_range;
  };
  return token.starts_with('-') ? overflows(int64_t{}) : overflows(uint64_t{});
}

// simdjson refuses integers beyond 64 bits, which Redis reads as doubles.
std::string with_huge_integers_as_doubles(std::string_view text) {
  std::string out;
  while (!text.empty()) {
    const size_t digits = text.find_first_not_of("0123456789+-.eE");
    const std::string_view token =
        text.front() == '"' ? first_value(text) : text.substr(0, std::max<size_t>(digits, 1));
    out += token;
    if (is_huge_integer(token)) out += ".0";
    text.remove_prefix(token.size());
  }
  return out;
}

// `padded` is a buffer for the text, which simdjson reads beyond its end.
std::expected<Value, std::string> parse_with(dom::parser& parser, std::string& padded,
                                             std::string_view text) {
  dom::element root;
  const auto run = [&](std::string_view source) {
    padded.reserve(source.size() + simdjson::SIMDJSON_PADDING);
    padded.assign(source).append(simdjson::SIMDJSON_PADDING, ' ');
    return parser.parse(padded.data(), source.size(), false).get(root);
  };
  simdjson::error_code error = run(text);
  if (error == simdjson::NUMBER_ERROR) error = run(with_huge_integers_as_doubles(text));
  if (error == simdjson::DEPTH_ERROR) return std::unexpected(kTooDeep);
  if (error != simdjson::SUCCESS) {
    return std::unexpected(fmt::format("ERR invalid JSON: {}", simdjson::error_message(error)));
  }
  Value value = CanonicalWriter(text).finish(root);
  if (value.depth > kDepthMax) return std::unexpected(kTooDeep);
  return value;
}

}  // namespace

std::expected<Value, std::string> parse(std::string_view text, size_t bytes_max) {
  if (text.size() > bytes_max) {
    return std::unexpected(fmt::format("ERR the JSON text exceeds {} MiB", bytes_max >> 20));
  }
  if (text.size() > kKeptParserBytes) {
    dom::parser parser;
    std::string padded;
    return parse_with(parser, padded, text);
  }
  thread_local dom::parser parser;
  thread_local std::string padded;
  return parse_with(parser, padded, text);
}

Value parse_argument(std::string_view text) {
  auto value = parse(text);
  if (!value) throw Refusal(value.error());
  return *std::move(value);
}

}  // namespace quorate::redis::json
