// The value of the directive ts-compaction-policy: the rules that a time series gets when a write
// creates it. Rules are separated by ';', and have the form
// aggregator:bucket:retention[:alignment]. Each duration ends in m (milliseconds), s, M (minutes),
// h or d. Thread: any.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

namespace quorate::redis::series {

enum class Aggregator : uint8_t;

struct DefaultRule {
  Aggregator aggregator{};
  uint64_t duration_ms = 0, retention_ms = 0, alignment_ms = 0;
};

// Returns nothing if the text is malformed.
std::optional<std::vector<DefaultRule>> parse_compaction_policy(std::string_view text);

}  // namespace quorate::redis::series
