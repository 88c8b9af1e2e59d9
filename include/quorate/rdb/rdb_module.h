// Reads and writes RdbEncoding::module, in which Redis modules save their values:
//
//   value = id length, (kind length, field) …, 0
//
// The id has nine characters of six bits, which name the type, and ten bits for the version of its
// format. Errors: as in rdb_reader.h. Thread: any.
#pragma once

#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <variant>

#include "quorate/rdb/rdb_input.h"
#include "quorate/rdb/rdb_output.h"
#include "quorate/rdb/rdb_value.h"

namespace quorate::redis {

inline constexpr unsigned kModuleVersionBits = 10;

inline constexpr std::string_view kModuleNameAlphabet =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

// Returns the id of the type with the version 0.
constexpr uint64_t module_type_id(std::string_view name) {
  uint64_t id = 0;
  for (const char letter : name)
    id = id * kModuleNameAlphabet.size() + kModuleNameAlphabet.find(letter);
  return id << kModuleVersionBits;
}
std::string module_type_name(uint64_t id);

// Returns nothing if Quorate does not know the type or the version. It consumes nothing.
std::optional<ValueType> peek_module_type(RdbInput& input);
// Returns a sentence with the type's name and the version if Quorate knows only the type, and
// otherwise an empty text. It consumes nothing.
std::string peek_unknown_module_version(RdbInput& input);
ModuleValue read_module_value(RdbInput& input);
// Returns nothing after the last field.
std::optional<ModuleValue::Field> read_module_field(RdbInput& input);
void write_module_value(RdbOutput& output, const ModuleValue& value);
// The same for a value that is too large to collect. `write_rest` writes the fields after `head`.
using WriteModuleField = std::function<void(const ModuleValue::Field&)>;
void write_module_value(RdbOutput& output, const ModuleValue& head,
                        const std::function<void(const WriteModuleField&)>& write_rest);

// These skip the value of any module, and the data that a module has saved outside of any key.
void skip_module_value(RdbInput& input);
void skip_module_data(RdbInput& input);

// Reads the fields of a value in order. After a field of an unexpected kind, or a read beyond the
// last one, ok() is false and every read returns zero or an empty string.
class ModuleFields {
 public:
  explicit ModuleFields(const ModuleValue& value) : rest_(value.fields) {}

  bool ok() const { return ok_; }
  bool finished() const { return ok_ && rest_.empty(); }

  template <class Field>
  const Field& next() {
    static const Field kEmpty{};
    const Field* const field = ok_ && !rest_.empty() ? std::get_if<Field>(&rest_.front()) : nullptr;
    ok_ = field != nullptr;
    if (!ok_) return kEmpty;
    rest_ = rest_.subspan(1);
    return *field;
  }

 private:
  std::span<const ModuleValue::Field> rest_;
  bool ok_ = true;
};

}  // namespace quorate::redis
