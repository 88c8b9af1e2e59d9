#include "tools/import/target_indexes.h"

#include <algorithm>
#include <fmt/format.h>
#include <vector>

#include "quorate/protocol/resp/quoted_text.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/protocol/table/index_texts.h"
#include "quorate/psync/remote/reply_parts.h"
#include "quorate/runtime/assert.h"

#include "tools/import/search_indexes.h"

namespace quorate::redis {

runtime::Status TargetIndexes::apply(Words words) {
  QUORATE_ASSERT(words.size() > 1);
  const std::string name(words[1]);
  if (words[0] == kCreateIndex) return create(name, words);
  if (words[0] == kSetAlias) return set_alias(name, words);
  if (words[0] == kAddSynonyms || words[0] == kAddWords || words[0] == kRemoveWords) {
    const auto reply = execute_(words);
    if (!reply) return std::unexpected(reply.error());
    record_outcome(name + " (words)", *reply, "Not copied");
    return {};
  }
  return words[0] == kDropIndex ? drop(name) : remove_alias(name);
}

runtime::Status TargetIndexes::drop_all() {
  refused_.clear();
  for (const std::string& name : std::set(created_)) {
    if (auto dropped = drop(name); !dropped) return dropped;
  }
  return {};
}

runtime::Status TargetIndexes::check_builds() {
  while (is_building()) {
    const auto info = execute_({{"FT.INFO", *building_.begin()}});
    if (!info) return std::unexpected(info.error());
    if (is_index_being_built(*info)) break;
    building_.erase(building_.begin());
  }
  return {};
}

// The stream repeats all definitions whenever another replica connects.
runtime::Status TargetIndexes::create(const std::string& name, Words words) {
  if (created_.contains(name)) return {};
  std::vector creation(words.begin(), words.end());
  creation[0] = "FT.CREATE";
  auto reply = execute_(creation);
  if (reply && is_existing_index_error(*reply)) {
    reply = execute_({{"FT.DROPINDEX", name}});
    if (reply && !is_error(*reply)) reply = execute_(creation);
  }
  if (!reply) return std::unexpected(reply.error());
  if (!record_outcome(name, *reply, "Not copied")) return {};
  created_.insert(name);
  building_.insert(name);
  return check_builds();
}

// A target that has restarted may have lost the index already.
runtime::Status TargetIndexes::drop(const std::string& name) {
  if (created_.contains(name)) {
    const auto reply = execute_({{"FT.DROPINDEX", name}});
    const auto list = reply && is_error(*reply) ? execute_({{"FT._LIST"}}) : reply;
    if (!list) return std::unexpected(list.error());
    const bool is_lost =
        is_array(*list) && std::ranges::count(elements_in_reply(*list), name, text_in_reply) == 0;
    if (!is_lost && !record_outcome(name, *reply, "Not dropped")) return {};
  }
  std::erase_if(aliases_, [&name](const auto& alias) { return alias.second == name; });
  for (auto* names : {&created_, &building_, &refused_}) names->erase(name);
  return {};
}

runtime::Status TargetIndexes::set_alias(const std::string& alias, Words words) {
  const auto reply = execute_(words);
  if (!reply) return std::unexpected(reply.error());
  if (record_outcome(alias, *reply, "Not copied")) aliases_[alias] = words.back();
  return {};
}

runtime::Status TargetIndexes::remove_alias(const std::string& alias) {
  refused_.erase(alias);
  if (!aliases_.contains(alias)) return {};
  const auto reply = execute_({{"FT.ALIASDEL", alias}});
  if (!reply) return std::unexpected(reply.error());
  if (record_outcome(alias, *reply, "Not dropped")) aliases_.erase(alias);
  return {};
}

// Returns whether the target has accepted the change, and prints the first of consecutive refusals.
bool TargetIndexes::record_outcome(const std::string& name, std::string_view reply,
                                   std::string_view heading) {
  if (!is_error(reply)) {
    refused_.erase(name);
    return true;
  }
  if (refused_.insert(name).second) {
    print_(
        fmt::format("{}: the search index {}: {}", heading, redis::quoted(name), reason_of(reply)));
  }
  return false;
}

}  // namespace quorate::redis
