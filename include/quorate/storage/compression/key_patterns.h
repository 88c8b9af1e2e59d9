// KeyPatterns holds the key patterns of all ACL users, and decides which keys may share a
// dictionary.
//
// The size of a compressed value tells whether its text occurs in the dictionary. So a key may use
// a dictionary only if exactly the same patterns cover it and the keys that the dictionary was
// trained on. A key that some user may write but not read uses no dictionary at all.
//
// A list of patterns is a string in which a space follows each glob, in an order that depends only
// on the globs. Thread: any, because it is immutable. See docs/internals/compression.md.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/storage/value/compressed_value.h"

namespace quorate::storage {

class KeyPatterns {
 public:
  struct Pattern {
    std::string glob;            // It has no space.
    bool is_write_only = false;  // Some user may write keys through it that the user may not read.
    bool operator==(const Pattern&) const = default;
  };
  using Matches = bool (*)(std::string_view glob, std::string_view key);

  KeyPatterns() = default;
  // `patterns` may be in any order, and may repeat a glob.
  KeyPatterns(std::vector<Pattern> patterns, Matches matches);

  // Returns the part of a glob before its first special character.
  static std::string_view literal_prefix_of(std::string_view glob);

  bool empty() const { return patterns_.empty(); }
  bool operator==(const KeyPatterns& other) const { return patterns_ == other.patterns_; }

  // Returns the list of the patterns that cover the key, or nothing if it may use no dictionary.
  std::optional<std::string> covering(std::string_view key) const;
  // The same for the keys on which the dictionary was trained. It also returns nothing if a pattern
  // that is newer than the dictionary may cover only some of them.
  std::optional<std::string> covering(const Dictionary& dictionary) const;
  // Describes keys of the family that begin with `prefix`.
  SampledKeys describe(const Family& family, std::string prefix) const;

 private:
  std::vector<Pattern> patterns_;        // sorted by literal prefix, and then by glob
  std::vector<size_t> literal_lengths_;  // the distinct lengths of those prefixes, ascending
  Matches matches_ = nullptr;
};

}  // namespace quorate::storage
