// Finds the keys of a call by its command's key specs, as Redis 7.2's getKeysUsingKeySpecs (db.c).
#include <algorithm>

#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/migrate_options.h"
#include "quorate/runtime/words.h"

namespace quorate::redis {
namespace {

struct Span {
  int64_t first = 0;  // 0 if the request has none of these keys.
  int64_t last = 0;
  int64_t step = 1;
};

// Returns the index of the argument after the keyword, or 0 if the keyword is missing. A list of
// keys ends the options. Of the options that name one key, such as STORE and STOREDIST, the last
// counts.
int64_t find_keyword(const CommandSpec& command, const KeySpec& spec, Args args) {
  size_t found = 0;
  for (auto at = static_cast<size_t>(spec.first_option); at + 1 < args.size(); ++at) {
    const auto is_named = [word = args[at]](std::string_view name) {
      return same_name(word, name);
    };
    const auto* const keys = std::ranges::find_if(command.keys, is_named, &KeySpec::keyword);
    const auto* const option = std::ranges::find_if(spec.options, is_named, &ValuedOption::name);
    if (keys != command.keys.end() && keys->begin == KeySpec::Begin::keyword) {
      ++at;
      found = keys == &spec ? at : 0;
      if (keys->last_key < 0) break;
    } else if (option != spec.options.end()) {
      at += option->values;
    }
  }
  return static_cast<int64_t>(found);
}

// Finds keys that are preceded by their count. Returns false if the count is invalid.
bool find_counted(const KeySpec& spec, Args args, int64_t begin, Span& span) {
  const int64_t at = begin + spec.key_num_index;
  if (at >= static_cast<int64_t>(args.size())) return false;
  const int64_t keys = runtime::number_in<int64_t>(args[static_cast<size_t>(at)]).value_or(-1);
  if (keys < 0 || keys > static_cast<int64_t>(args.size())) return false;
  if (keys == 0) return true;
  span.step = spec.key_step;
  span.first = begin + spec.first_key;
  span.last = span.first + (keys - 1) * span.step;
  return true;
}

bool find_span(const CommandSpec& command, const KeySpec& spec, Args args, Span& span) {
  int64_t begin = 0;
  if (spec.begin == KeySpec::Begin::index) begin = spec.index;
  if (spec.begin == KeySpec::Begin::keyword) begin = find_keyword(command, spec, args);
  if (begin == 0 || spec.find == KeySpec::Find::unknown) return true;
  const int64_t count = static_cast<int64_t>(args.size());
  if (spec.find == KeySpec::Find::keynum) {
    if (!find_counted(spec, args, begin, span)) return false;
  } else {
    span = {.first = begin, .last = begin + spec.last_key, .step = spec.key_step};
    if (spec.last_key < 0) {
      if (begin == count && spec.index > 1) return true;  // PFMERGE without a source
      const int64_t end = spec.limit == 0 ? count : begin + (count - begin) / spec.limit;
      span.last = end + spec.last_key;
    }
  }
  return span.first == 0 || (span.last >= span.first && span.last < count);
}

bool find_migrated_keys(const CommandSpec& spec, Args args, KeyReferences& out) {
  if (!spec.arity_fits(args.size())) return false;
  const MigrateOptions options = MigrateOptions::parse(args);
  for (size_t i = 0; i < options.keys; ++i)
    out.push_back({options.first_key + i, spec.keys[0].flags});
  return true;
}

}  // namespace

bool find_keys(const CommandSpec& spec, Args args, KeyReferences& out) {
  if (spec.has(command_flag::kMigrates)) [[unlikely]]
    return find_migrated_keys(spec, args, out);
  const size_t before = out.size();
  for (const KeySpec& keys : spec.keys) {
    if ((keys.flags & key_flag::kNotKey) != 0) continue;
    Span span;
    if (!find_span(spec, keys, args, span)) {
      out.resize(before);
      return false;
    }
    if (span.first == 0) continue;
    const bool variable = (keys.flags & key_flag::kVariableFlags) != 0 && spec.key_flags != nullptr;
    const Bits flags = variable ? spec.key_flags(args) : keys.flags;
    for (int64_t at = span.first; at <= span.last; at += span.step)
      out.push_back({static_cast<size_t>(at), flags});
  }
  return true;
}

bool find_key_indexes(const CommandSpec& spec, Args args, KeyIndexes& out) {
  KeyReferences references;
  if (!find_keys(spec, args, references)) return false;
  for (const KeyReference& reference : references) out.push_back(reference.index);
  return true;
}

}  // namespace quorate::redis
