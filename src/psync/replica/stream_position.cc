#include "quorate/psync/replica/stream_position.h"

#include <fmt/format.h>
#include <iterator>
#include <utility>

#include "quorate/runtime/words.h"

namespace quorate::redis {
namespace {

constexpr std::string_view kClusterWord = "cluster";

std::optional<SourcePosition::Master> decode_master(std::string_view line, bool is_cluster) {
  const auto db = runtime::number_in<uint16_t>(runtime::next_word(line));
  const auto offset = runtime::number_in(runtime::next_word(line));
  const std::string_view id = runtime::next_word(line);
  if (!db || !offset || id.empty()) return std::nullopt;
  SourcePosition::Master master{.stream = {std::string(id), *offset, *db}};
  if (!is_cluster) return master;
  master.address.port = runtime::number_in<uint16_t>(runtime::next_word(line)).value_or(0);
  master.address.host = runtime::next_word(line);
  master.slots = line;
  if (master.address.port == 0 || !parse_slots(master.slots)) return std::nullopt;
  return master;
}

}  // namespace

std::string encode_position(const SourcePosition& position, uint64_t order) {
  std::string text = fmt::format("{} {}", order, position.is_cluster ? kClusterWord : "");
  const auto out = std::back_inserter(text);
  for (const auto& [stream, address, slots] : position.masters) {
    if (position.is_cluster) text += '\n';
    fmt::format_to(out, "{} {} {}", stream.db, stream.offset, stream.replication_id);
    if (position.is_cluster) fmt::format_to(out, " {} {} {}", address.port, address.host, slots);
  }
  return text;
}

std::optional<SourcePosition> decode_position(std::string_view text, uint64_t order) {
  if (runtime::number_in(runtime::next_word(text)) != order) return std::nullopt;
  SourcePosition position{.is_cluster = text.starts_with(kClusterWord)};
  if (position.is_cluster) runtime::next_word(text, '\n');
  do {
    auto master = decode_master(runtime::next_word(text, '\n'), position.is_cluster);
    if (!master) return std::nullopt;
    position.masters.push_back(*std::move(master));
  } while (position.is_cluster && !text.empty());
  return position;
}

std::string format_slots(const object::SlotSet& slots) {
  std::string text;
  slots.for_each([&](uint16_t slot) {
    const bool continues = slot > 0 && slots.contains(slot - 1);
    if (continues && slot + 1 < object::kSlots && slots.contains(slot + 1)) return;
    if (!text.empty()) text += continues ? '-' : ' ';
    text += std::to_string(slot);
  });
  return text;
}

std::optional<object::SlotSet> parse_slots(std::string_view text) {
  object::SlotSet slots;
  size_t listed = 0;
  while (!text.empty()) {
    std::string_view range = runtime::next_word(text);
    const auto first = runtime::number_in<uint16_t>(runtime::next_word(range, '-'));
    const auto last = range.empty() ? first : runtime::number_in<uint16_t>(range);
    if (!first || !last || *last < *first || *last >= object::kSlots) return std::nullopt;
    listed += *last - *first + 1U;
    if (listed > object::kSlots) return std::nullopt;
    for (unsigned slot = *first; slot <= *last; ++slot) slots.add(static_cast<uint16_t>(slot));
  }
  return slots;
}

}  // namespace quorate::redis
