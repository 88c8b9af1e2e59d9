#include "quorate/config/tool_arguments.h"

#include <algorithm>
#include <array>
#include <initializer_list>

#include "quorate/config/config_values.h"
#include "quorate/runtime/utc_time.h"

namespace quorate::server {
namespace {

using ToolAction = ToolArguments::Action;

struct ToolOperand {
  std::string ToolArguments::* field = nullptr;
  bool required = true;
};

struct Tool {
  std::string_view name;
  ToolAction action;
  std::array<ToolOperand, 2> operands;
  std::string_view needs;  // describes the required operands
};

constexpr ToolOperand kSourceOperand{&ToolArguments::source};
constexpr ToolOperand kTargetOperand{&ToolArguments::target, false};
constexpr ToolOperand kFolderOperand{&ToolArguments::folder};

constexpr Tool kTools[] = {
    {"--import",
     ToolAction::import_keys,
     {kSourceOperand, kTargetOperand},
     "a server: redis://host:6379"},
    {"--compare",
     ToolAction::compare_keys,
     {kSourceOperand, kTargetOperand},
     "a server: redis://host:6379"},
    {"--backup",
     ToolAction::back_up,
     {kSourceOperand, kFolderOperand},
     "a server and a folder: redis://host:6379 /backups"},
    {"--restore",
     ToolAction::restore,
     {kFolderOperand, {&ToolArguments::target}},
     "a folder and a server: /backups redis://host:6379"},
    {"--status", ToolAction::show_status, {kTargetOperand}, ""},
    {"--list-backup", ToolAction::list_backup, {kFolderOperand}, "a folder: /backups"},
    {"--verify-backup", ToolAction::verify_backup, {kFolderOperand}, "a folder: /backups"},
};

constexpr unsigned for_tools(std::initializer_list<ToolAction> actions) {
  unsigned bits = 0;
  for (const ToolAction action : actions) bits |= 1U << static_cast<unsigned>(action);
  return bits;
}

struct ToolOption {
  std::string_view name;
  unsigned tools;          // for_tools()
  std::string_view needs;  // describes the value; empty if the option takes none
  bool (*set)(ToolArguments& into, std::string_view value);  // returns false for a bad value
};

// Reads a positive number with the unit s, m, h or d.
bool set_duration(uint64_t& seconds, std::string_view text) {
  constexpr std::string_view kUnits = "smhd";
  constexpr std::array<uint64_t, kUnits.size()> kSeconds{1, 60, 3600, 86'400};
  const size_t unit = text.empty() ? kUnits.npos : kUnits.find(text.back());
  if (unit == kUnits.npos) return false;
  const auto number = parse_integer(text.substr(0, text.size() - 1), 1, 1'000'000);
  if (number) seconds = static_cast<uint64_t>(*number) * kSeconds.at(unit);
  return number.has_value();
}

constexpr std::string_view kNeedsDuration = "a duration such as 90s, 30m, 6h or 7d";

constexpr ToolOption kToolOptions[] = {
    {"--rate", for_tools({ToolAction::import_keys, ToolAction::compare_keys, ToolAction::restore}),
     "a number of keys a second",
     [](ToolArguments& into, std::string_view value) {
       const auto number = parse_integer(value, 1, 1'000'000'000);
       into.keys_per_second = static_cast<uint64_t>(number.value_or(1));
       return number.has_value();
     }},
    {"--match", for_tools({ToolAction::import_keys, ToolAction::compare_keys, ToolAction::restore}),
     "a pattern such as 'user:*'",
     [](ToolArguments& into, std::string_view value) {
       into.pattern = value;
       return !value.empty();
     }},
    {"--delete", for_tools({ToolAction::import_keys, ToolAction::restore}), "",
     [](ToolArguments& into, std::string_view) { return into.delete_extra_keys = true; }},
    {"--follow", for_tools({ToolAction::import_keys}), "",
     [](ToolArguments& into, std::string_view) { return into.follow = true; }},
    {"--dry-run", for_tools({ToolAction::restore}), "",
     [](ToolArguments& into, std::string_view) { return into.dry_run = true; }},
    {"--users", for_tools({ToolAction::import_keys, ToolAction::restore}), "",
     [](ToolArguments& into, std::string_view) { return into.copy_users = true; }},
    {"--users-only", for_tools({ToolAction::import_keys, ToolAction::restore}), "",
     [](ToolArguments& into, std::string_view) {
       into.copy_keys = false;
       return into.copy_users = true;
     }},
    {"--base-every", for_tools({ToolAction::back_up}), kNeedsDuration,
     [](ToolArguments& into, std::string_view value) {
       return set_duration(into.base_every_s, value);
     }},
    {"--keep", for_tools({ToolAction::back_up}), kNeedsDuration,
     [](ToolArguments& into, std::string_view value) { return set_duration(into.keep_s, value); }},
    {"--until", for_tools({ToolAction::restore}),
     "a time such as 2026-03-01T14:05:09Z, or Unix seconds",
     [](ToolArguments& into, std::string_view value) {
       into.until_s = runtime::parse_utc_time(value);
       return into.until_s.has_value();
     }},
};

using ToolWords = std::vector<std::string_view>;

// Takes the tool's name, which is at `at`, and its operands out of `words`.
runtime::Status take_operands(const Tool& tool, ToolWords& words, ToolWords::iterator at,
                              ToolArguments& into) {
  auto end = at + 1;
  for (const ToolOperand& operand : tool.operands) {
    if (operand.field == nullptr) break;
    const bool wants_url = operand.field != &ToolArguments::folder;
    if (end != words.end() && !end->empty() && !end->starts_with('-') &&
        end->contains("://") == wants_url) {
      into.*operand.field = *end++;
    } else if (operand.required) {
      return runtime::fail(std::string(tool.name) + " needs " + std::string(tool.needs));
    }
  }
  while (tool.action == ToolAction::show_status && end != words.end() && !end->starts_with('-') &&
         end->contains("://")) {
    into.more_targets.emplace_back(*end++);
  }
  words.erase(at, end);
  return {};
}

runtime::Status take_options(const Tool& tool, ToolWords& words, ToolArguments& into) {
  for (auto at = words.begin(); at != words.end();) {
    const auto* const option = std::ranges::find(kToolOptions, *at, &ToolOption::name);
    if (option == std::end(kToolOptions)) {
      ++at;
      continue;
    }
    const std::string name(option->name);
    if ((option->tools & for_tools({tool.action})) == 0) {
      return runtime::fail(name + " is not an option of " + std::string(tool.name));
    }
    const bool takes_value = !option->needs.empty();
    if ((takes_value && at + 1 == words.end()) || !option->set(into, takes_value ? at[1] : "")) {
      return runtime::fail(name + " needs " + std::string(option->needs));
    }
    at = words.erase(at, at + (takes_value ? 2 : 1));
  }
  return {};
}

}  // namespace

runtime::Result<std::vector<std::string_view>> parse_tool_arguments(
    std::span<const std::string_view> arguments, ToolArguments& into) {
  ToolWords words(arguments.begin(), arguments.end());
  for (auto at = words.begin(); at != words.end(); ++at) {
    const auto* const tool = std::ranges::find(kTools, *at, &Tool::name);
    if (tool == std::end(kTools)) continue;
    into.action = tool->action;
    runtime::Status status = take_operands(*tool, words, at, into);
    if (status) status = take_options(*tool, words, into);
    if (!status) return std::unexpected(status.error());
    break;
  }
  return words;
}

}  // namespace quorate::server
