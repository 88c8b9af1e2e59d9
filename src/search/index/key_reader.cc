#include "search/index/key_reader.h"

#include <algorithm>
#include <cmath>
#include <fmt/format.h>
#include <limits>
#include <utility>

#include "quorate/types/hash/hash_ref.h"
#include "quorate/types/json/json_text.h"
#include "quorate/types/zset/geohash.h"

#include "search/base/refusal.h"

namespace quorate::redis::search {
namespace {

[[noreturn]] void refuse_value(const Field& field, std::string_view value) {
  throw Refusal(fmt::format("Invalid value for the {} field `{}`: `{}`",
                            kFieldTypeNames[static_cast<size_t>(field.type)], excerpt(field.name),
                            field.type == FieldType::vector ? "..." : excerpt(value)));
}

// Parses "longitude,latitude".
std::optional<double> geohash_in(std::string_view text) {
  const size_t comma = std::min(text.find(','), text.find(' '));
  if (comma == std::string_view::npos) return std::nullopt;
  const auto longitude = parse_number(text.substr(0, comma));
  const auto latitude = parse_number(trimmed(text.substr(comma + 1)));
  if (!longitude || !latitude || !is_on_map({*longitude, *latitude})) return std::nullopt;
  return static_cast<double>(geohash_of({*longitude, *latitude}));
}

void add_string(const Field& field, std::string text, FieldValues& values) {
  if (field.type == FieldType::numeric || field.type == FieldType::geo) {
    const auto number = field.type == FieldType::geo ? geohash_in(text) : parse_number(text);
    if (!number) refuse_value(field, text);
    return values.numbers.push_back(*number);
  }
  if (field.type == FieldType::vector) {
    if (values.strings.size() == kVectorsPerFieldMax)
      throw Refusal("A VECTOR field takes at most 4096 vectors of each key");
    if (!decode_vector(field.vector, text)) refuse_value(field, text);
  }
  if (field.type == FieldType::shape) {
    if (values.shape) throw Refusal("A GEOSHAPE field takes one shape of each key");
    values.shape = Shape::parse(text, field.surface);
  }
  values.strings.push_back(std::move(text));
}

template <class Visit>
void for_each_json_element(std::string_view array, Visit visit) {
  for (std::string_view rest = json::inside(array); !rest.empty();) {
    const std::string_view element = json::first_value(rest);
    visit(element);
    rest.remove_prefix(std::min(rest.size(), element.size() + 1));
  }
}

void add_json_vector(const Field& field, std::string_view array, FieldValues& values) {
  std::vector<double> components;
  for_each_json_element(array, [&](std::string_view element) {
    const auto number = parse_number(element);
    if (!number) refuse_value(field, array);
    components.push_back(*number);
  });
  add_string(field, encode_vector(field.vector.type, components).value_or(""), values);
}

void add_json(const Field& field, std::string_view value, FieldValues& values, bool is_element) {
  using json::Kind;
  const Kind kind = json::kind_of(value);
  if (kind == Kind::null) return;
  if (field.type == FieldType::vector) {
    return kind == Kind::array ? add_json_vector(field, value, values) : refuse_value(field, value);
  }
  if (kind == Kind::array && !is_element) {
    return for_each_json_element(value, [&](auto each) { add_json(field, each, values, true); });
  }
  if (kind == Kind::string && field.type != FieldType::numeric) {
    return add_string(field, json::unescape(json::inside(value)), values);
  }
  const bool fits = (kind == Kind::number && field.type == FieldType::numeric) ||
                    (kind == Kind::boolean && field.type == FieldType::tag);
  if (!fits) refuse_value(field, value);
  add_string(field, std::string(value), values);
}

}  // namespace

KeyReader::KeyReader(coordinator::KeySpace& space, const object::Key& key,
                     const Definition& definition)
    : space_(space), key_{key, space.store().find(key)}, definition_(definition) {
  using storage::ElementType;
  key_.exists = key_.entry != nullptr && key_.entry->live_at(space.due_ms()) &&
                key_.type() == (definition.on_json ? ElementType::json : ElementType::hash);
}

KeyReader::~KeyReader() { space_.store().core().values().forget_expanded(); }

std::vector<std::string> KeyReader::select(const Source& source, size_t bytes_max) {
  constexpr size_t kSearchedBytesMax = size_t{32} << 20;
  if (source.path) {
    if (!source.path->is_singular()) {
      if (searched_bytes_ > kSearchedBytesMax)
        throw Refusal("ERR the paths are too expensive for a document");
      searched_bytes_ += key_.entry->memory_bytes();
    }
    auto matches = source.path->select(space_, key_, bytes_max);
    if (!matches) throw Refusal(matches.error());
    return *std::move(matches);
  }
  std::string scratch;
  const auto value = HashRef(space_, key_).get(source.identifier, scratch);
  if (!value) return {};
  if (value->size() > bytes_max) throw Refusal("ERR the value of the field is too large");
  return {std::string(*value)};
}

// The fiber must not be suspended while a key is read, so the work has a bound instead. The pace
// checks after each operand of 64 KiB or more, and an operand has at most 1 MiB.
bool KeyReader::passes_filter() {
  constexpr unsigned kChecksMax = 16;
  if (!definition_.filter) return true;
  const KeyFilter& filter = *definition_.filter;
  Pace pace([checks = 0U]() mutable {
    if (++checks > kChecksMax) throw Refusal("ERR the FILTER is too expensive for a key");
  });
  Row row;
  row.emplace_back("__key", Value{std::string(key_.key.name)});
  for (const KeyFilter::Input& input : filter.inputs) {
    Value value = load(input.source, false);
    pace.step_bytes(check_operand(value));
    if (input.is_numeric && !value.is_null()) value = {value.to_number().value_or(NAN)};
    row.emplace_back(input.name, std::move(value));
  }
  return is_true(filter.expression.evaluate(row, pace));
}

std::vector<FieldValues> KeyReader::indexed_values() {
  std::vector<FieldValues> all;
  all.reserve(definition_.fields.size());
  size_t bytes_left = kIndexedBytesMax;
  for (const Field& field : definition_.fields) {
    FieldValues& values = all.emplace_back();
    if (field.no_index && !field.sortable) continue;
    for (std::string& value : select(field.source, bytes_left)) {
      bytes_left -= value.size();
      if (definition_.on_json) {
        add_json(field, value, values, false);
      } else {
        add_string(field, std::move(value), values);
      }
    }
  }
  return all;
}

double KeyReader::score() {
  if (!definition_.score_field) return definition_.score;
  const auto own = load(*definition_.score_field, false).to_number();
  const bool is_usable = own && std::abs(*own) <= std::numeric_limits<float>::max();
  return is_usable ? *own : definition_.score;
}

uint64_t KeyReader::expiry_ms() {
  uint64_t first_ms = key_.expiry_ms();
  if (definition_.on_json) return first_ms;
  HashRef hash(space_, key_);
  const auto include = [&](const Source& source) {
    const uint64_t own_ms = hash.expiry_ms(source.identifier).value_or(0);
    if (own_ms != 0 && (first_ms == 0 || own_ms < first_ms)) first_ms = own_ms;
  };
  for (const Field& field : definition_.fields) include(field.source);
  if (definition_.score_field) include(*definition_.score_field);
  if (definition_.filter) {
    for (const KeyFilter::Input& input : definition_.filter->inputs) include(input.source);
  }
  return first_ms;
}

Value KeyReader::load(const Source& source, bool as_array) {
  std::vector<std::string> matches = select(source, kPartResultBytesMax);
  if (matches.empty()) return {};
  if (!source.path) return {std::move(matches[0])};
  if (as_array) return {fmt::format("[{}]", fmt::join(matches, ","))};
  switch (json::kind_of(matches[0])) {
    case json::Kind::null:
      return {};
    case json::Kind::boolean:
      return {matches[0] == "true" ? 1.0 : 0.0};
    case json::Kind::string:
      return {json::unescape(json::inside(matches[0]))};
    default:
      return {std::move(matches[0])};
  }
}

void KeyReader::load_all(Row& row, bool as_array) {
  if (definition_.on_json) return set_value(row, "$", load(definition_.source_of("$"), as_array));
  const size_t known = row.size();
  size_t bytes = 0;
  HashRef(space_, key_).visit([&](std::string_view name, std::string_view value, uint64_t) {
    bytes += sizeof(Row::value_type) + name.size() + value.size();
    if (bytes > kPartResultBytesMax) throw Refusal(kResultTooLarge);
    const auto earlier = std::span(row).first(known);
    if (!std::ranges::contains(earlier, name, &Row::value_type::first)) {
      row.emplace_back(name, Value{std::string(value)});
    }
    return true;
  });
}

}  // namespace quorate::redis::search
