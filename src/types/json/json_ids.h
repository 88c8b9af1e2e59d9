// A document is its root element and patches. This file defines the names of the patches.
//
// The text of a StoredValue never changes. A patch refers to a value in that text by its *place*:
//
//   place = scope of the stored value, its stamp u64, offset in its text u32
//
//   name                    payload       meaning
//   place 'a' key           StoredValue   a child was added, under a name or a list position
//   place 'd' number u32                  this child of the stored container was deleted
//   place 'n' writer u64    i64           the total that one actor has added to an integer
//   place 'r'               StoredValue   the value was replaced
//
// The scope is "p" for the root, `place 's'` for a replacement, and `place 't' size key` for an
// added child. Numbers are big-endian. All patches below a value are therefore one range of names,
// and those of a container precede those of its children. A patch whose stamp is not the current
// one was concurrent with a replacement of its parent, and no read finds it. Thread: values.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "types/composite_ref.h"

namespace quorate::redis::json {

inline constexpr char kAdded = 'a', kDeleted = 'd', kIncrement = 'n', kReplaced = 'r';
inline constexpr char kReplacementScope = 's', kAddedScope = 't';
inline constexpr std::string_view kRootScope = "p";
inline constexpr size_t kStampBytes = 8, kOffsetBytes = 4;

struct NameRange {
  std::string from, until;
};

inline std::string added_name(const std::string& place, std::string_view key) {
  return (place + kAdded).append(key);
}

inline std::string deleted_name(const std::string& place, size_t number) {
  std::string name = place + kDeleted;
  append_sortable(name, static_cast<uint32_t>(number));
  return name;
}

inline std::string added_scope(const std::string& place, std::string_view key) {
  std::string scope = place + kAddedScope;
  object::ByteWriter(scope).sized(key);
  return scope;
}

// The patches of all values that have had this scope. No offset begins with the highest byte.
inline NameRange names_in_scope(std::string_view scope) {
  return {std::string(scope), std::string(scope).append(kStampBytes + 1, '\xff')};
}

// The elements of a stored array have the list positions (types/list/list_position.h) that they
// would have got if they had been pushed one after the other.
inline std::string stored_position(size_t number) {
  constexpr size_t kDigitBytes = 6;
  std::string bytes;
  append_sortable(bytes, (uint64_t{1} << (8 * kDigitBytes - 1)) + number);
  return bytes.substr(bytes.size() - kDigitBytes);
}

}  // namespace quorate::redis::json
