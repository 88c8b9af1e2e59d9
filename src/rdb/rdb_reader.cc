#include "quorate/rdb/rdb_reader.h"

#include <cmath>
#include <limits>
#include <string>
#include <utility>

#include "quorate/rdb/rdb_array.h"
#include "quorate/rdb/rdb_module.h"
#include "quorate/rdb/rdb_packed.h"
#include "quorate/rdb/rdb_stream.h"
#include "quorate/runtime/words.h"

namespace quorate::redis {
namespace {

// The fewest bytes that an element takes.
constexpr uint64_t kTextBytes = 1, kDoubleBytes = 8;

// Returns nothing if the text is not a number.
std::optional<double> parse_score(std::string_view text) {
  const auto score = runtime::number_in<double>(text);
  return score && !std::isnan(*score) ? score : std::nullopt;
}

class ValueReader {
 public:
  ValueReader(RdbInput& input, RdbVisitor& visitor) : input_(input), visitor_(visitor) {}

  void string() { visitor_.string(text()); }
  void elements();
  void scored_members(RdbEncoding encoding);
  void fields();
  void expiring_fields(bool relative);
  void packed(ValueType type, PackedForm form) { deliver(type, form, text()); }
  void packed_expiring_fields();
  void fields_before_expiry();
  void stream(RdbEncoding encoding);
  void module();
  void ziplists();
  void listpacks();

 private:
  std::string_view text() { return input_.string(scratch_); }
  // Like text(), but the result stays valid while other texts are read.
  std::string_view name() { return name_ = text(); }
  double ascii_score();
  void deliver(ValueType type, PackedForm form, std::string_view bytes);

  RdbInput& input_;
  RdbVisitor& visitor_;
  std::string scratch_;
  std::string name_;
};

void ValueReader::elements() {
  for (uint64_t left = input_.count(kTextBytes); left > 0 && input_.ok(); --left) {
    visitor_.element(text());
  }
}

double ValueReader::ascii_score() {
  constexpr uint8_t kNan = 253, kInfinity = 254, kMinusInfinity = 255;
  const uint8_t size = input_.byte();
  if (size == kInfinity) return std::numeric_limits<double>::infinity();
  if (size == kMinusInfinity) return -std::numeric_limits<double>::infinity();
  const auto score = size == kNan ? std::nullopt : parse_score(input_.raw(size));
  if (!score) input_.reject("no score");
  return score.value_or(0);
}

void ValueReader::scored_members(RdbEncoding encoding) {
  const bool binary = encoding == RdbEncoding::sorted_set;
  uint64_t left = input_.count(kTextBytes + (binary ? kDoubleBytes : 1));
  for (; left > 0 && input_.ok(); --left) {
    const std::string_view member = name();
    const double score = binary ? input_.binary_double() : ascii_score();
    if (std::isnan(score)) input_.reject("no score");
    visitor_.member(member, score);
  }
}

void ValueReader::fields() {
  for (uint64_t left = input_.count(2 * kTextBytes); left > 0 && input_.ok(); --left) {
    const std::string_view field = name();
    visitor_.field(field, text(), 0);
  }
}

// Each field is preceded by its expiry: 0 for none, otherwise the offset from `first_ms` plus 1.
void ValueReader::expiring_fields(bool relative) {
  const uint64_t first_ms = relative ? input_.fixed64() : 1;
  for (uint64_t left = input_.count(1 + 2 * kTextBytes); left > 0 && input_.ok(); --left) {
    const uint64_t after = input_.length();
    const std::string_view field = name();
    visitor_.field(field, text(), after == 0 ? 0 : first_ms + after - 1);
  }
}

// Reads Valkey's encoding, in which the expiry follows each field and -1 means none.
void ValueReader::fields_before_expiry() {
  constexpr uint64_t kExpiryBytes = 8, kNoExpiry = UINT64_MAX;
  std::string value;
  for (uint64_t left = input_.count(2 * kTextBytes + kExpiryBytes); left > 0 && input_.ok();
       --left) {
    const std::string_view field = name();
    value = text();
    const uint64_t expiry_ms = input_.fixed64();
    visitor_.field(field, value, expiry_ms == kNoExpiry ? 0 : expiry_ms);
  }
}

void ValueReader::packed_expiring_fields() {
  PackedReader elements(PackedForm::listpack, text());
  PackedReader::Digits field_digits{}, value_digits{};
  while (elements.more()) {
    const std::string_view field = elements.next(field_digits);
    const std::string_view value = elements.next(value_digits);
    const int64_t expiry_ms = elements.next_integer();
    if (expiry_ms < 0) elements.reject();
    if (elements.ok()) visitor_.field(field, value, static_cast<uint64_t>(expiry_ms));
  }
  if (!elements.ok()) input_.reject("a damaged packed collection");
}

void ValueReader::deliver(ValueType type, PackedForm form, std::string_view bytes) {
  PackedReader elements(form, bytes);
  PackedReader::Digits digits{}, more_digits{};
  while (elements.more()) {
    const std::string_view element = elements.next(digits);
    if (type == ValueType::hash) {
      const std::string_view value = elements.next(more_digits);
      if (elements.ok()) visitor_.field(element, value, 0);
    } else if (type == ValueType::sorted_set) {
      const auto score = parse_score(elements.next(more_digits));
      if (!score) elements.reject();
      if (elements.ok()) visitor_.member(element, *score);
    } else if (elements.ok()) {
      visitor_.element(element);
    }
  }
  if (!elements.ok()) input_.reject("a damaged packed collection");
}

void ValueReader::stream(RdbEncoding encoding) {
  StreamValue stream = read_stream(input_, encoding, &visitor_);
  if (input_.ok()) visitor_.stream(std::move(stream));
}

void ValueReader::module() {
  const ModuleValue value = read_module_value(input_);
  if (input_.ok()) visitor_.module(value);
}

void ValueReader::ziplists() {
  for (uint64_t left = input_.count(kTextBytes); left > 0 && input_.ok(); --left) {
    packed(ValueType::list, PackedForm::ziplist);
  }
}

void ValueReader::listpacks() {
  constexpr uint64_t kOneElement = 1, kPacked = 2;
  for (uint64_t left = input_.count(1 + kTextBytes); left > 0 && input_.ok(); --left) {
    const uint64_t container = input_.length();
    if (container == kPacked) {
      packed(ValueType::list, PackedForm::listpack);
    } else if (container == kOneElement) {
      visitor_.element(text());
    } else {
      input_.reject("an unknown part of a list");
    }
  }
}

}  // namespace

std::optional<ValueType> type_of(RdbEncoding encoding) {
  switch (encoding) {
    case RdbEncoding::string:
      return ValueType::string;
    case RdbEncoding::list:
    case RdbEncoding::list_ziplist:
    case RdbEncoding::list_ziplists:
    case RdbEncoding::list_listpacks:
      return ValueType::list;
    case RdbEncoding::set:
    case RdbEncoding::set_intset:
    case RdbEncoding::set_listpack:
      return ValueType::set;
    case RdbEncoding::sorted_set_ascii:
    case RdbEncoding::sorted_set:
    case RdbEncoding::sorted_set_ziplist:
    case RdbEncoding::sorted_set_listpack:
      return ValueType::sorted_set;
    case RdbEncoding::hash:
    case RdbEncoding::hash_zipmap:
    case RdbEncoding::hash_ziplist:
    case RdbEncoding::hash_listpack:
    case RdbEncoding::hash_expiring_early:
    case RdbEncoding::hash_expiring_listpack_early:
    case RdbEncoding::hash_expiring:
    case RdbEncoding::hash_expiring_listpack:
    case RdbEncoding::hash_expiring_valkey:
      return ValueType::hash;
    case RdbEncoding::stream_1:
    case RdbEncoding::stream_2:
    case RdbEncoding::stream_3:
    case RdbEncoding::stream_4:
    case RdbEncoding::stream_5:
      return ValueType::stream;
    case RdbEncoding::array:
      return ValueType::array;
    case RdbEncoding::module_early:
    case RdbEncoding::module:
      break;
  }
  return std::nullopt;
}

std::optional<ValueType> type_of(RdbEncoding encoding, RdbInput& input) {
  return encoding == RdbEncoding::module ? peek_module_type(input) : type_of(encoding);
}

std::string name_of_unknown(RdbEncoding encoding) {
  constexpr std::pair<uint8_t, std::string_view> kNames[] = {
      {29, "a hash with a template of Redis 8.10"},
      {30, "a hash with a template of Redis 8.10"},
      {31, "a hash with a template of Redis 8.10"},
      {32, "a hash with a template of Redis 8.10"},
      {33, "a roaring bitmap of Redis 8.12"},
      {34, "a set with expiring members of Redis 8.12"},
      {35, "a set with expiring members of Redis 8.12"},
      {36, "a rate limiter of Redis 8.12"},
      {kOfValkey | 23, "a path hash of Valkey 9.2"},
  };
  const auto number = static_cast<uint8_t>(encoding);
  for (const auto& [known, name] : kNames) {
    if (known == number) return "cannot be read: " + std::string(name);
  }
  const bool valkey = number > kOfValkey && number < kOfValkey + kOfValkey / 2;
  return "has the unknown type " + std::to_string(valkey ? number - kOfValkey : number) +
         (valkey ? " of Valkey" : "");
}

void read_value(RdbInput& input, RdbEncoding encoding, RdbVisitor& visitor) {
  const auto type = type_of(encoding, input);
  if (!type) return input.reject("a value that " + name_of_unknown(encoding));
  visitor.type(*type);
  ValueReader reader(input, visitor);
  switch (encoding) {
    case RdbEncoding::string:
      return reader.string();
    case RdbEncoding::list:
    case RdbEncoding::set:
      return reader.elements();
    case RdbEncoding::sorted_set_ascii:
    case RdbEncoding::sorted_set:
      return reader.scored_members(encoding);
    case RdbEncoding::hash:
      return reader.fields();
    case RdbEncoding::hash_expiring_early:
      return reader.expiring_fields(false);
    case RdbEncoding::hash_expiring:
      return reader.expiring_fields(true);
    case RdbEncoding::hash_expiring_listpack:
      input.fixed64();
      [[fallthrough]];  // The earliest expiry is not needed.
    case RdbEncoding::hash_expiring_listpack_early:
      return reader.packed_expiring_fields();
    case RdbEncoding::hash_expiring_valkey:
      return reader.fields_before_expiry();
    case RdbEncoding::hash_zipmap:
      return reader.packed(*type, PackedForm::zipmap);
    case RdbEncoding::set_intset:
      return reader.packed(*type, PackedForm::intset);
    case RdbEncoding::list_ziplist:
    case RdbEncoding::sorted_set_ziplist:
    case RdbEncoding::hash_ziplist:
      return reader.packed(*type, PackedForm::ziplist);
    case RdbEncoding::hash_listpack:
    case RdbEncoding::sorted_set_listpack:
    case RdbEncoding::set_listpack:
      return reader.packed(*type, PackedForm::listpack);
    case RdbEncoding::list_ziplists:
      return reader.ziplists();
    case RdbEncoding::list_listpacks:
      return reader.listpacks();
    case RdbEncoding::stream_1:
    case RdbEncoding::stream_2:
    case RdbEncoding::stream_3:
    case RdbEncoding::stream_4:
    case RdbEncoding::stream_5:
      return reader.stream(encoding);
    case RdbEncoding::array:
      return read_array(input, visitor);
    case RdbEncoding::module:
      return reader.module();
    case RdbEncoding::module_early:
      return;
  }
}

}  // namespace quorate::redis
