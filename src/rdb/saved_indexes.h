// The search modules of Redis and Valkey save the definitions of their indexes in RDB files, as
// module data outside of any key. These functions translate them into FT.* commands.
//
// An option that Quorate lacks is translated too, so that the command is refused with its reason.
// Errors: a definition in an unknown format is counted, and the file stays readable. Thread: any.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <variant>

#include "quorate/rdb/rdb_file.h"
#include "quorate/rdb/rdb_module.h"

namespace quorate::redis {

// Reads the fields of a module's data one at a time, because they may exceed the memory. After a
// field of an unexpected kind, or beyond kReadBytesMax, ok() is false and every read returns zero
// or an empty string.
class ModuleData {
 public:
  explicit ModuleData(RdbInput& input) : input_(input), next_(read_module_field(input)) {}

  bool ok() const { return ok_; }
  void reject() { ok_ = false; }
  bool at_end() const { return !next_; }
  bool is_at_number() const { return next_ && !std::holds_alternative<std::string>(*next_); }
  bool is_at_zero() const {
    return next_ == ModuleValue::Field(uint64_t{0}) || next_ == ModuleValue::Field(int64_t{0});
  }

  void skip() {
    if (next_) next_ = read_module_field(input_);
  }
  uint64_t number() { return take<uint64_t>(); }
  double real() { return take<double>(); }
  std::string string() {
    std::string text = take<std::string>();
    read_bytes_ += sizeof(std::string) + text.size();
    if (read_bytes_ > kReadBytesMax) reject();
    return ok_ ? text : std::string();
  }
  // Skips strings up to and including an empty one.
  void skip_chunks() {
    while (!take<std::string>().empty()) {
    }
  }

  // Returns the name that an enumerator stands for. An unknown one is an error.
  std::string name_of(uint64_t enumerator, std::span<const std::string_view> names) {
    if (enumerator >= names.size()) reject();
    return ok_ ? std::string(names[enumerator]) : std::string();
  }

 private:
  // The limit of docs/reference/limits.md. Skipped fields do not count.
  static constexpr size_t kReadBytesMax = size_t{8} << 20;

  template <class Field>
  Field take() {
    ok_ = ok_ && next_ && std::holds_alternative<Field>(*next_);
    if (!ok_) return {};
    return std::get<Field>(*std::exchange(next_, read_module_field(input_)));
  }

  RdbInput& input_;
  std::optional<ModuleValue::Field> next_;
  size_t read_bytes_ = 0;
  bool ok_ = true;
};

// Appends `option`, the number of the values, and the values.
inline void append_list(CommandWords& words, std::string option, const CommandWords& values) {
  words.insert(words.end(), {std::move(option), std::to_string(values.size())});
  words.insert(words.end(), values.begin(), values.end());
}

// Both add to `indexes`, and may leave fields unread.
void read_redisearch_indexes(ModuleData& data, unsigned version, SavedIndexes& indexes);
void read_valkey_search_indexes(ModuleData& data, unsigned version, SavedIndexes& indexes);

}  // namespace quorate::redis
