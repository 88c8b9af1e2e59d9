#include "quorate/rdb/rdb_module.h"

#include <algorithm>
#include <bit>
#include <fmt/format.h>
#include <string>
#include <utility>

namespace quorate::redis {
namespace {

enum class FieldKind : uint64_t { end, signed_number, unsigned_number, float32, float64, string };

// A field takes twenty times its smallest encoding. Only some types have fields for each element.
size_t fields_max(ValueType type) {
  switch (type) {
    case ValueType::t_digest:
      return 1'200'029;  // two for each centroid at the limit
    case ValueType::vector_set:
      return 16'000'006;
    case ValueType::time_series:
    case ValueType::suggestions:
      return 16'000'001;
    default:
      return 65'536;
  }
}

struct ModuleFormat {
  ValueType type;
  uint64_t id;
  unsigned oldest_version, newest_version;
};

constexpr ModuleFormat kModuleFormats[] = {
    {ValueType::json, module_type_id("ReJSON-RL"), 2, 4},
    {ValueType::bloom, module_type_id("MBbloom--"), 4, 4},
    {ValueType::count_min, module_type_id("CMSk-TYPE"), 0, 1},
    {ValueType::cuckoo, module_type_id("MBbloomCF"), 4, 4},
    {ValueType::t_digest, module_type_id("TDIS-TYPE"), 0, 0},
    {ValueType::top_k, module_type_id("TopK-TYPE"), 0, 0},
    {ValueType::time_series, module_type_id("TSDB-TYPE"), 0, 9},
    {ValueType::suggestions, module_type_id("trietype0"), 0, 2},
    {ValueType::vector_set, module_type_id("vectorset"), 0, 0},
};

std::optional<ModuleValue> empty_module_value(uint64_t id) {
  for (const ModuleFormat& format : kModuleFormats) {
    if (id >= format.id + format.oldest_version && id <= format.id + format.newest_version) {
      return ModuleValue{format.type, static_cast<unsigned>(id - format.id)};
    }
  }
  return std::nullopt;
}

// Each element of a vector set ends in a run of numbers, of which all but the last describe Redis's
// graph (types/vector_set/vector_set_rdb.cc).
bool replaces_last_field(const ModuleValue& value, const ModuleValue::Field& next) {
  constexpr size_t kHeadFields = 5;
  return value.type == ValueType::vector_set && value.fields.size() > kHeadFields &&
         std::holds_alternative<uint64_t>(next) &&
         std::holds_alternative<uint64_t>(value.fields.back());
}

uint64_t peek_module_id(RdbInput& input) {
  return RdbInput(input.peek(1 + sizeof(uint64_t))).length();
}

struct ModuleFieldWriter {
  RdbOutput& begin(FieldKind kind) const {
    output.length(std::to_underlying(kind));
    return output;
  }
  void operator()(uint64_t number) const { begin(FieldKind::unsigned_number).length(number); }
  void operator()(int64_t number) const {
    begin(FieldKind::signed_number).length(static_cast<uint64_t>(number));
  }
  void operator()(float number) const {
    std::string bytes;
    append_little_endian(bytes, std::bit_cast<uint32_t>(number), sizeof number);
    begin(FieldKind::float32).raw(bytes);
  }
  void operator()(double number) const { begin(FieldKind::float64).binary_double(number); }
  void operator()(const std::string& text) const { begin(FieldKind::string).text(text); }

  RdbOutput& output;
};

}  // namespace

std::string module_type_name(uint64_t id) {
  constexpr size_t kLetters = 9;
  std::string name;
  for (id >>= kModuleVersionBits; name.size() < kLetters; id /= kModuleNameAlphabet.size()) {
    name.insert(name.begin(), kModuleNameAlphabet[id % kModuleNameAlphabet.size()]);
  }
  return name;
}

std::optional<ModuleValue::Field> read_module_field(RdbInput& input) {
  std::string scratch;
  switch (FieldKind{input.length()}) {
    case FieldKind::end:
      return std::nullopt;
    case FieldKind::signed_number:
      return static_cast<int64_t>(input.length());
    case FieldKind::unsigned_number:
      return input.length();
    case FieldKind::float32:
      return std::bit_cast<float>(input.fixed32());
    case FieldKind::float64:
      return input.binary_double();
    case FieldKind::string:
      return std::string(input.string(scratch));
  }
  input.reject("an unknown part of a module's value");
  return std::nullopt;
}

std::optional<ValueType> peek_module_type(RdbInput& input) {
  const auto value = empty_module_value(peek_module_id(input));
  return value ? std::optional(value->type) : std::nullopt;
}

std::string peek_unknown_module_version(RdbInput& input) {
  const uint64_t id = peek_module_id(input);
  const uint64_t version = id % (1U << kModuleVersionBits);
  const auto* const format = std::ranges::find(kModuleFormats, id - version, &ModuleFormat::id);
  if (format == std::end(kModuleFormats) || empty_module_value(id)) return {};
  return fmt::format("its type {} has the unknown version {}", module_type_name(id), version);
}

ModuleValue read_module_value(RdbInput& input) {
  auto value = empty_module_value(input.length());
  if (!value) {
    input.reject("the value of an unknown module");
    return {};
  }
  while (auto field = read_module_field(input)) {
    if (replaces_last_field(*value, *field)) value->fields.pop_back();
    value->fields.push_back(*std::move(field));
    if (value->fields.size() > fields_max(value->type))
      input.reject("a module's value has too many fields");
  }
  return *std::move(value);
}

void write_module_value(RdbOutput& output, const ModuleValue& value) {
  write_module_value(output, value, [](const WriteModuleField& /*write*/) {});
}

void write_module_value(RdbOutput& output, const ModuleValue& head,
                        const std::function<void(const WriteModuleField&)>& write_rest) {
  output.length(std::ranges::find(kModuleFormats, head.type, &ModuleFormat::type)->id +
                head.version);
  const ModuleFieldWriter writer{output};
  for (const ModuleValue::Field& field : head.fields) std::visit(writer, field);
  write_rest([&](const ModuleValue::Field& field) { std::visit(writer, field); });
  writer.begin(FieldKind::end);
}

void skip_module_value(RdbInput& input) {
  input.length();
  skip_module_data(input);
}

void skip_module_data(RdbInput& input) {
  while (read_module_field(input)) {
  }
}

}  // namespace quorate::redis
