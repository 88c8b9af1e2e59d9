#include "quorate/session/internal/propagated_command.h"

#include <cstddef>

#include "quorate/engine/arguments.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/table/command_table.h"

namespace quorate::redis {
namespace {

struct PropagatedOption {
  size_t words = 0;  // 0: there is no known option at this place
  bool dropped = false;
  std::vector<std::string_view> replacement = {};  // for a dropped option
};

// An option of XADD or XTRIM.
PropagatedOption stream_option_at(Args rest) {
  const std::string_view name = rest[0];
  if (same_name(name, "MAXLEN") || same_name(name, "MINID")) {
    const bool signed_threshold = rest.size() > 1 && (rest[1] == "=" || rest[1] == "~");
    return {.words = signed_threshold ? 3U : 2U};
  }
  for (const std::string_view flag : {"NOMKSTREAM", "DELREF", "ACKED"}) {
    if (same_name(name, flag)) return {.words = 1};
  }
  // LIMIT is dropped. The master replaces "~ n" by "= the resulting length" but keeps LIMIT, which
  // a client may only send with "~".
  if (same_name(name, "LIMIT")) return {.words = 2, .dropped = true};
  // KEEPREF is dropped because it is the default: trimming leaves pending entries alone.
  if (same_name(name, "KEEPREF")) return {.words = 1, .dropped = true};
  if (rest.size() < 3) return {};
  if (same_name(name, "IDMPAUTO")) return {2, true, {kPropagatedIdmp, rest[1], ""}};
  if (same_name(name, "IDMP")) return {3, true, {kPropagatedIdmp, rest[1], rest[2]}};
  return {};
}

// Examines one option of SET, or the number after one. Conditions are dropped, because a master
// propagates only a SET whose condition held.
PropagatedOption set_option_at(Args rest) {
  for (const std::string_view condition : {"IFEQ", "IFNE", "IFDEQ", "IFDNE"}) {
    if (same_name(rest[0], condition)) return {.words = 2, .dropped = true};
  }
  return {.words = 1};
}

std::optional<std::vector<std::string_view>> drop_options(Args command, size_t first_option,
                                                          PropagatedOption (*option_at)(Args)) {
  std::vector<std::string_view> words;
  size_t copied = 0;  // Words before this index are in `words`, or were dropped.
  for (size_t at = first_option; at < command.size();) {
    const PropagatedOption option = option_at(command.subspan(at));
    if (option.words == 0 || at + option.words > command.size()) break;
    if (option.dropped) {
      words.append_range(command.subspan(copied, at - copied));
      words.append_range(option.replacement);
      copied = at + option.words;
    }
    at += option.words;
  }
  if (copied == 0) return std::nullopt;
  words.append_range(command.subspan(copied));
  return words;
}

// Returns the command with REPLACE at the index `at`, in place of the words from there to `end`.
std::vector<std::string_view> with_replace(Args command, size_t at, size_t end) {
  std::vector<std::string_view> words(command.begin(), command.begin() + at);
  words.emplace_back("REPLACE");
  words.insert(words.end(), command.begin() + end, command.end());
  return words;
}

// Adds REPLACE to FUNCTION LOAD and FUNCTION RESTORE, because every master of a Redis Cluster
// propagates its own copy of a library.
std::optional<std::vector<std::string_view>> replacing_libraries(Args command) {
  if (command.size() == 3 && same_name(command[1], "LOAD")) return with_replace(command, 2, 2);
  const bool appends =
      command.size() == 3 || (command.size() == 4 && same_name(command[3], "APPEND"));
  if (appends && same_name(command[1], "RESTORE")) return with_replace(command, 3, command.size());
  return std::nullopt;
}

bool is_json_command(Args command) {
  return command.size() > 2 && same_name(command[0].substr(0, 5), "JSON.");
}

// Appends the option that gives a JSON command the meaning that it had on its server. A JSON.SET
// loses its NX or XX, because a master propagates it only if that condition held.
std::optional<std::vector<std::string_view>> json_form_of(Args command, ServerKind origin) {
  const auto is = [&](std::string_view name) { return same_name(command[0], name); };
  const auto with = [&](size_t kept, std::string_view option) {
    std::vector<std::string_view> words(command.begin(), command.begin() + kept);
    words.push_back(option);
    return words;
  };
  if (is("JSON.DEL") || is("JSON.FORGET")) return with(3, kKeepsEmptyDocument);
  if (origin != ServerKind::valkey) return std::nullopt;
  if (is("JSON.CLEAR")) return with(3, kPropagatedByValkey);
  if (is("JSON.SET") && command.size() >= 4) return with(4, kPropagatedByValkey);
  return std::nullopt;
}

// Whether the JSONPath has a filter that valkey-json evaluates differently. There a missing value
// is not unequal to anything, and an operand with wildcards yields only one value.
bool has_filter_of_other_meaning(std::string_view path) {
  const size_t filter = path.find("[?");
  if (filter == path.npos) return false;
  const std::string_view condition = path.substr(filter, path.rfind(")]") - filter);
  return condition.contains('!') || condition.contains('*') || condition.contains("..");
}

}  // namespace

bool has_other_meaning(Args command, ServerKind origin) {
  if (origin != ServerKind::valkey || !is_json_command(command)) return false;
  if (same_name(command[0], "JSON.MSET")) {
    for (size_t at = 2; at < command.size(); at += 3) {
      if (command[at].find_first_of("*?") != std::string_view::npos) return true;
    }
    return false;
  }
  const bool has_path = command.size() > 3 || !same_name(command[0], "JSON.STRAPPEND");
  return has_path && has_filter_of_other_meaning(command[2]);
}

// "Library not found" is harmless, because every master of a Redis Cluster propagates its own
// FUNCTION DELETE. A full Bloom filter is too, because RedisBloom propagates even a failed BF.ADD.
bool is_harmless_refusal(std::string_view error) {
  const ErrorCode code = code_in_text(error);
  return code == ErrorCode::no_library || code == ErrorCode::filter_full;
}

std::optional<std::vector<std::string_view>> client_form_of(Args command, ServerKind origin) {
  if (command.empty()) return std::nullopt;
  if (origin != ServerKind::redis && is_json_command(command)) return json_form_of(command, origin);
  if (command.size() > 3 && same_name(command[0], "EVAL") && command[1] == kOptionalCommandScript)
    return std::vector<std::string_view>(command.begin() + 3, command.end());
  if (same_name(command[0], "SET")) return drop_options(command, 3, &set_option_at);
  if (same_name(command[0], "XADD") || same_name(command[0], "XTRIM")) {
    return drop_options(command, 2, &stream_option_at);
  }
  if (same_name(command[0], "FUNCTION")) return replacing_libraries(command);
  // Redis 8 propagates search commands under their internal names.
  if (same_name(command[0].substr(0, 4), "_FT.")) {
    std::vector<std::string_view> words(command.begin(), command.end());
    words[0].remove_prefix(1);
    return words;
  }
  // Valkey accepts any word in the place of FIELDS, and propagates it.
  if ((same_name(command[0], "HGETDEL") || same_name(command[0], "HPERSIST")) &&
      command.size() > 2 && !same_name(command[2], "FIELDS")) {
    std::vector<std::string_view> words(command.begin(), command.end());
    words[2] = "FIELDS";
    return words;
  }
  // REPLACE is added, because two masters have the key after a MIGRATE that has timed out.
  if (same_name(command[0], "RESTORE-ASKING") && command.size() >= 4) {
    return with_replace(command, 4, 4);
  }
  return std::nullopt;
}

}  // namespace quorate::redis
