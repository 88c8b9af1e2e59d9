// Converts dictionaries of suggestions to RDB values and to commands for Redis replicas.
//
//   RDB value = count, (string, score, [payload], [number of documents]) …
//
// The payload is there from version 1 on, and the last field from version 2 on. Both strings end in
// a zero byte.
#include "types/suggestions/suggestions_type.h"

#include <cmath>
#include <fmt/format.h>

#include "quorate/psync/master/replica_ops.h"
#include "quorate/types/suggestions/suggestions_ref.h"

#include "types/module_type.h"

namespace quorate::redis {
namespace {

constexpr std::string_view kSuggestionsRule =
    "a dictionary of suggestions must be well-formed, with at most 4 million strings of 1 KiB";

ModuleValue save_suggestions(coordinator::KeySpace& space, const coordinator::KeyRef& key) {
  ModuleValue value{ValueType::suggestions, 1, {uint64_t{0}}};
  SuggestionsRef(space, key).visit_from({}, [&](const Suggestion& each) {
    ++std::get<uint64_t>(value.fields[0]);
    value.fields.emplace_back(std::string(each.text) + '\0');
    value.fields.emplace_back(double{each.score});
    value.fields.emplace_back(std::string(each.payload) + '\0');
    return true;
  });
  return value;
}

// The result views the value.
std::optional<std::vector<Suggestion>> decode_suggestions(const ModuleValue& value) {
  ModuleFields in(value);
  const auto next_string = [&in] {
    const std::string_view text = in.next<std::string>();
    return text.substr(0, text.size() - 1);
  };
  std::vector<Suggestion> all;
  for (uint64_t left = in.next<uint64_t>(); left > 0 && in.ok(); --left) {
    Suggestion& next = all.emplace_back(next_string());
    next.score = static_cast<float>(in.next<double>());
    if (value.version >= 1) next.payload = next_string();
    if (value.version >= 2) in.next<uint64_t>();
    if (next.text.empty() || next.text.size() > SuggestionsRef::kTextBytesMax ||
        std::isnan(next.score)) {
      return std::nullopt;
    }
  }
  if (!in.finished() || all.size() > SuggestionsRef::kSuggestionsMax) return std::nullopt;
  return all;
}

void store_suggestions(coordinator::KeySpace& space, const coordinator::KeyRef& key,
                       const std::vector<Suggestion>& all) {
  SuggestionsRef dictionary(space, key);
  for (const Suggestion& each : all) dictionary.put(each);
}

// Removals come last, so that the key is never empty in between.
bool write_suggestion_changes(const ReplicaCopy& copy, const KeyChanges& changes,
                              const TransferCursor* /*until*/) {
  if (changes.replaces_root(SuggestionsRef::kType)) return false;
  SuggestionsRef dictionary(copy.space, copy.key);
  std::vector<std::string_view> removed;
  std::string scratch;
  for (const auto& [id, had] : changes.elements) {
    if (storage::Collection::is_expiry(id)) continue;
    const std::string_view text = std::string_view(id).substr(1);
    if (const auto own = dictionary.find(text, scratch)) {
      copy.to.add({"FT.SUGADD", copy.name, text, fmt::to_string(double{own->score}), "PAYLOAD",
                   own->payload});
    } else {
      removed.push_back(text);
    }
  }
  for (const std::string_view text : removed) copy.to.add({"FT.SUGDEL", copy.name, text});
  return true;
}

// RediSearch saves the strings in another order.
uint64_t digest_of_suggestions(RdbInput& input, RdbEncoding /*encoding*/) {
  const ModuleValue value = read_module_value(input);
  uint64_t sum = 0;
  for (const auto& [text, score, payload] :
       decode_suggestions(value).value_or(std::vector<Suggestion>())) {
    sum += hash_of(fmt::format("{} {} {}{}", score, text.size(), text, payload));
  }
  return sum;
}

std::string_view suggestions_merge_event(coordinator::KeySpace& /*space*/,
                                         const coordinator::KeyRef& /*key*/,
                                         std::string_view /*id*/, bool removed) {
  return removed ? "ft.sugdel" : "ft.sugadd";
}

constexpr RdbOps kSuggestionsRdb =
    ModuleRdb<save_suggestions, decode_suggestions, store_suggestions, kSuggestionsRule>::ops(
        ValueType::suggestions);

constexpr ReplicaOps kSuggestionsReplica =
    kModuleReplica<kSuggestionsRdb, save_no_replica_state, write_suggestion_changes>;

constexpr ImportOps kSuggestionsImport = DumpOnlyImport::ops(digest_of_suggestions);

}  // namespace

constinit const TypeOps kSuggestionsType{
    .tag = SuggestionsRef::kType,
    .name = "trietype0",
    .module = &kSearchModule,
    .event_class = 'd',
    .merge_event = suggestions_merge_event,
    .commands = {},
    .blocking = BlockingKind::none,
    .ordered = false,
    .object_encoding = module_object_encoding,
    .watch_version = version_of_whole_key,
    .rdb = kSuggestionsRdb,
    .replica = kSuggestionsReplica,
    .import = kSuggestionsImport,
};

}  // namespace quorate::redis
