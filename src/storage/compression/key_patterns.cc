#include "quorate/storage/compression/key_patterns.h"

#include <algorithm>
#include <cstdint>
#include <set>
#include <tuple>
#include <utility>

namespace quorate::storage {
namespace {

enum class Coverage : uint8_t { none, all, unknown };

// Which of the keys that begin with `prefix` the glob covers.
Coverage coverage_of(std::string_view glob, std::string_view prefix) {
  const std::string_view literal = KeyPatterns::literal_prefix_of(glob);
  if (!prefix.starts_with(literal))
    return literal.starts_with(prefix) ? Coverage::unknown : Coverage::none;
  return glob.substr(literal.size()) == "*" ? Coverage::all : Coverage::unknown;
}

std::set<std::string_view> globs_in(std::string_view list) {
  std::set<std::string_view> globs;
  for (size_t end = list.find(' '); end != std::string_view::npos; end = list.find(' ')) {
    globs.insert(list.substr(0, end));
    list.remove_prefix(end + 1);
  }
  return globs;
}

void append_glob(std::string& list, std::string_view glob) { list.append(glob).push_back(' '); }

std::string_view literal_of(const KeyPatterns::Pattern& pattern) {
  return KeyPatterns::literal_prefix_of(pattern.glob);
}

}  // namespace

KeyPatterns::KeyPatterns(std::vector<Pattern> patterns, Matches matches)
    : patterns_(std::move(patterns)), matches_(matches) {
  // Of the patterns with one glob, a write-only one comes first and is kept.
  std::ranges::sort(patterns_, {}, [](const Pattern& of) {
    return std::tuple(literal_of(of), std::string_view(of.glob), !of.is_write_only);
  });
  patterns_.erase(std::ranges::unique(patterns_, {}, &Pattern::glob).begin(), patterns_.end());
  std::set<size_t> lengths;
  for (const Pattern& pattern : patterns_) lengths.insert(literal_of(pattern).size());
  literal_lengths_.assign(lengths.begin(), lengths.end());
}

std::string_view KeyPatterns::literal_prefix_of(std::string_view glob) {
  const auto is_special = [](char c) { return c == '*' || c == '?' || c == '[' || c == '\\'; };
  return {glob.begin(), std::ranges::find_if(glob, is_special)};
}

// There may be a pattern for each of thousands of tenants, so only those are tried whose literal
// prefix begins the key.
std::optional<std::string> KeyPatterns::covering(std::string_view key) const {
  std::string list;
  for (const size_t length : literal_lengths_) {
    if (length > key.size()) break;
    for (const Pattern& pattern :
         std::ranges::equal_range(patterns_, key.substr(0, length), {}, literal_of)) {
      if (!matches_(pattern.glob, key)) continue;
      if (pattern.is_write_only) return std::nullopt;
      append_glob(list, pattern.glob);
    }
  }
  return list;
}

std::optional<std::string> KeyPatterns::covering(const Dictionary& dictionary) const {
  const std::set<std::string_view> covering_all = globs_in(dictionary.family.patterns);
  const std::set<std::string_view> covering_none = globs_in(dictionary.keys.other_patterns);
  std::string list;
  for (const Pattern& pattern : patterns_) {
    const Coverage coverage = coverage_of(pattern.glob, dictionary.keys.prefix);
    if (coverage == Coverage::none || covering_none.contains(pattern.glob)) continue;
    const bool covers_all = coverage == Coverage::all || covering_all.contains(pattern.glob);
    if (!covers_all || pattern.is_write_only) return std::nullopt;
    append_glob(list, pattern.glob);
  }
  return list;
}

SampledKeys KeyPatterns::describe(const Family& family, std::string prefix) const {
  const std::set<std::string_view> covering_all = globs_in(family.patterns);
  SampledKeys keys{std::move(prefix), {}};
  for (const Pattern& pattern : patterns_) {
    const bool is_obvious = coverage_of(pattern.glob, keys.prefix) == Coverage::none;
    if (!is_obvious && !covering_all.contains(pattern.glob))
      append_glob(keys.other_patterns, pattern.glob);
  }
  return keys;
}

}  // namespace quorate::storage
