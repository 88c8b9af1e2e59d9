// ToolArguments says what quorate-server is to do: serve, or run one of its tools, such as
// --import. A tool's operands and options are taken out of the command line first, and the rest
// is read as configuration (read_command_line() in config.h).
//
// Errors are one line for the operator. Thread: any.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/runtime/error.h"

namespace quorate::server {

struct ToolArguments {
  enum class Action : uint8_t {
    serve,
    show_version,
    show_help,
    import_keys,
    compare_keys,
    back_up,
    restore,
    show_status,
    list_backup,
    verify_backup,
  };

  Action action = Action::serve;
  // These are redis:// URLs. An empty target means the server that the configuration describes.
  std::string source, target;
  std::vector<std::string> more_targets;  // The further URLs that --status was given.
  std::string folder;                     // The folder that holds the backup.
  uint64_t keys_per_second = 50'000;
  std::string pattern;  // Empty means all keys.
  bool delete_extra_keys = false;
  bool follow = false, dry_run = false;
  bool copy_users = false, copy_keys = true;
  uint64_t base_every_s = 86'400;
  uint64_t keep_s = 7 * 86'400;
  std::optional<uint64_t> until_s;  // Unix time
};

// Fills in `into` if the arguments name a tool. Returns the arguments that remain.
[[nodiscard]] runtime::Result<std::vector<std::string_view>> parse_tool_arguments(
    std::span<const std::string_view> arguments, ToolArguments& into);

}  // namespace quorate::server
