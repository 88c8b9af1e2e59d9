// The metadata of a time series: its root, which has the settings and the compaction rules, and its
// labels. Decoding never fails, but replaces malformed values with valid ones. Thread: any.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "types/time_series/aggregation.h"

namespace quorate::redis::series {

inline constexpr size_t kRulesMax = 256;

// RDB files and the root have these numbers. `unset` follows ts-duplicate-policy.
enum class DuplicatePolicy : uint8_t { unset, block, last, first, min, max, sum };

std::optional<DuplicatePolicy> policy_named(std::string_view name);
std::string_view name_of(DuplicatePolicy policy);
// Returns the value that remains of two with one timestamp, or nothing if the policy forbids them.
std::optional<double> resolve_duplicate(DuplicatePolicy policy, double older, double newer);

// A rule keeps no running state. A bucket is computed from the samples when it closes.
struct Rule {
  std::string destination;
  Aggregator aggregator = Aggregator::min;
  Buckets buckets = {};
  // In the bucket that was open when the rule was created or loaded, only the samples from `since`
  // on count, and `inherited` stands for the earlier ones.
  uint64_t since = 0;
  Summary inherited = {};
};

struct Root {
  uint64_t retention_ms = 0;  // 0: unlimited
  // These two only matter to RDB files and TS.INFO.
  uint64_t chunk_bytes = 4096;
  bool is_compressed = true;
  DuplicatePolicy policy = DuplicatePolicy::unset;
  uint64_t ignored_time_ms = 0;
  double ignored_difference = 0;
  // The *links*. A series has a source or rules, but not both. A link counts only while the other
  // series exists and links back.
  std::optional<std::string> source = {};
  std::vector<Rule> rules = {};

  std::vector<std::string> links() const;
  const Rule* rule_for(std::string_view destination) const;
  bool links_to(std::string_view name) const { return source == name || rule_for(name) != nullptr; }
  void unlink(std::string_view name);

  // The links are stored with the key's name, so that a copy under another name has none.
  std::string encode(std::string_view key) const;
  static Root decode(std::string_view bytes, std::string_view key);
};

inline bool is_chunk_size(uint64_t bytes) {
  return bytes % 8 == 0 && bytes >= 48 && bytes <= (1u << 20);
}

using Labels = std::vector<std::pair<std::string, std::string>>;

std::string encode_labels(const Labels& labels);
Labels decode_labels(std::string_view bytes);

}  // namespace quorate::redis::series
