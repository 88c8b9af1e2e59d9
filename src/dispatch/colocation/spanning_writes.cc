#include "quorate/dispatch/colocation/spanning_writes.h"

#include <algorithm>
#include <cctype>
#include <fmt/ranges.h>
#include <set>

#include "quorate/dispatch/routing/multi_transaction.h"

namespace quorate::redis {
namespace {

// On average, one in this many writes is examined.
constexpr uint64_t kSampledWrites = 16;
constexpr uint64_t kQueueWritesMin = 200, kHalfLifeS = 10;
constexpr size_t kCountedRulesMax = 256, kExaminedKeysMax = 64, kSuggestedBytesMax = 100;

size_t shared_bytes(std::string_view one, std::string_view other) {
  return static_cast<size_t>(std::ranges::mismatch(one, other).in1 - one.begin());
}

// Returns the text up to and including its last colon, or an empty text if it has none.
std::string_view whole_segments(std::string_view text) {
  return text.substr(0, text.rfind(':') + 1);
}

std::string_view first_segment(std::string_view text) {
  return text.contains(':') ? text.substr(0, text.find(':') + 1) : text;
}

bool is_identifier(std::string_view segment) {
  return segment.find_first_of("0123456789") != std::string_view::npos;
}

// Whether the text is short, not empty, and has no character that is special in a colocation rule,
// in INFO or in a shell.
bool is_plain_prefix(std::string_view text) {
  return !text.empty() && text.size() <= kSuggestedBytesMax &&
         std::ranges::all_of(text, [](unsigned char c) {
           return std::isalnum(c) != 0 || std::string_view(":_-./@").contains(static_cast<char>(c));
         });
}

// Turns `user:42:` into `user:*:`, so that different users stay on different nodes.
std::string pattern_for(std::string_view prefix) {
  std::string pattern;
  if (!is_plain_prefix(prefix)) return pattern;
  for (std::string_view segment; !prefix.empty(); prefix.remove_prefix(segment.size())) {
    segment = first_segment(prefix);
    pattern += is_identifier(segment) ? "*:" : segment;
  }
  return pattern;
}

// Returns a rule that puts the keys into one slot, or an empty string. Keys that differ only in
// their IDs get none, because it would put all such keys on one node.
std::string rule_for(std::span<const object::Key> keys) {
  std::string_view prefix = keys[0].name;
  for (const object::Key& key : keys) {
    if (key.db != 0 || is_tagged(key)) return {};
    prefix = whole_segments(prefix.substr(0, shared_bytes(prefix, key.name)));
  }
  std::set<std::string_view> segments;
  for (const object::Key& key : keys)
    segments.insert(first_segment(key.name.substr(prefix.size())));
  if (!prefix.empty())
    return std::ranges::all_of(segments, is_identifier) ? "" : pattern_for(prefix);
  if (std::ranges::any_of(segments, is_identifier) ||
      !std::ranges::all_of(segments, is_plain_prefix))
    return {};
  const std::string_view first = *segments.begin();
  const std::string rule =
      fmt::format("{}={}", first.substr(0, first.find(':')), fmt::join(segments, ","));
  return rule.size() <= kSuggestedBytesMax && first != ":" ? rule : "";
}

void count_rule(auto& counts, const std::string& rule) {
  if (!rule.empty() && (counts.size() < kCountedRulesMax || counts.contains(rule)))
    counts[rule] += kSampledWrites;
}

}  // namespace

void ScriptKeys::note(std::span<const object::Key> declared, const object::Key& used) {
  if (declared.empty() || used.slot == declared[0].slot) return;
  spans_slots_ = true;
  const std::string_view shared = declared[0].name.substr(0, shared_bytes_);
  shared_bytes_ = used.name.starts_with(shared) ? shared.size() : shared_bytes(shared, used.name);
  has_undeclared_slot_ =
      has_undeclared_slot_ || (declared.size() <= kExaminedKeysMax &&
                               std::ranges::count(declared, used.slot, &object::Key::slot) == 0);
}

// Counts a multi-slot write, and returns whether to examine its keys. The choice is random, because
// a fixed interval could always hit the same request of a client's cycle.
bool SpanningWrites::count_and_sample() {
  constexpr uint64_t kMultiplier = 48'271, kModulus = 2'147'483'647;  // Park and Miller's generator
  ++statistics_.spanning_writes;
  sample_ = sample_ * kMultiplier % kModulus;
  return sample_ % kSampledWrites == 0;
}

void SpanningWrites::note(const Request& request) {
  const auto keys = request.keys;
  const auto is_elsewhere = [&](const object::Key& key) { return key.slot != keys[0].slot; };
  if (!request.spec->may_write() || runs_script(*request.spec) ||
      std::ranges::none_of(keys, is_elsewhere))
    return;
  // MSET and DEL suggest no rule, because their keys are usually unrelated.
  if (count_and_sample() && request.spec->per_key.empty() && keys.size() <= kExaminedKeysMax) {
    count_rule(remedies_, rule_for(keys));
  }
}

void SpanningWrites::note_script(const Request& request, const ScriptKeys& keys) {
  if (!keys.spans_slots_ || !count_and_sample() || request.keys.size() > kExaminedKeysMax) return;
  if (!keys.has_undeclared_slot_) return count_rule(remedies_, rule_for(request.keys));
  const object::Key& first = request.keys[0];
  const std::string prefix(whole_segments(first.name.substr(0, keys.shared_bytes_)));
  if (first.db != 0 || is_tagged(first)) return;
  count_rule(remedies_, pattern_for(prefix));
  if (is_plain_prefix(prefix) && std::ranges::count(prefix, ':') >= 2) count_rule(queues_, prefix);
}

void SpanningWrites::each_second() {
  if (++seconds_ % kHalfLifeS != 0) return;
  for (Counts* const counts : {&remedies_, &queues_}) {
    for (auto& [rule, writes] : *counts) writes /= 2;
    std::erase_if(*counts, [](const auto& of) { return of.second < kSampledWrites; });
  }
}

SpanningWrites::Remedy SpanningWrites::remedy() const {
  const auto most = std::ranges::max_element(remedies_, {}, &Counts::value_type::second);
  return most == remedies_.end() ? Remedy() : Remedy{most->second, most->first};
}

std::vector<std::string> SpanningWrites::queues() const {
  std::vector<std::string> prefixes;
  for (const auto& [prefix, writes] : queues_) {
    const bool is_covered = !prefixes.empty() && prefix.starts_with(prefixes.back());
    if (writes >= kQueueWritesMin && !is_covered) prefixes.push_back(prefix);
  }
  return prefixes;
}

}  // namespace quorate::redis
