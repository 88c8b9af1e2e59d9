// AclSelector: a set of permissions: which commands, on which keys and channels.
//
// It is made from rules as ACL SETUSER takes them; text() are rules that make an equal one.
// Thread: one at a time. Errors: the reason that ACL SETUSER answers. Source: Redis 7.0 acl.c.
#pragma once

#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/protocol/table/command_table.h"
#include "quorate/runtime/error.h"

namespace quorate::redis {

// Why a command may not run.
struct AclDenial {
  enum class Reason : uint8_t {
    command,
    key,
    channel
  };  // of several selectors the last one counts
  Reason reason = Reason::command;
  size_t argument = 0;  // the key or channel

  auto operator<=>(const AclDenial&) const = default;
};

class AclSelector {
 public:
  enum class Name : uint8_t { channel, pattern };

  explicit AclSelector(bool all_channels) : all_channels_(all_channels) {}

  runtime::Status apply(std::string_view rule, const CommandTable& commands);

  bool allows_all() const {
    return future_commands_ && command_rules_.empty() && all_keys_ && all_channels_;
  }
  std::optional<AclDenial> denial(const CommandSpec& spec, Args args) const;
  // A pattern must be allowed as it is.
  bool allows_channel(std::string_view name, Name kind) const;
  bool reads_every_key() const;

  // As ACL GETUSER shows them.
  std::string commands_text() const;
  std::string keys_text() const;
  std::string channels_text() const;
  std::string text() const;

 private:
  static constexpr Bits kRead = 1, kWrite = 2;
  struct KeyPattern {
    Bits access = 0;
    std::string glob;
  };
  struct CommandRule {
    bool allows = false;
    std::string name;  // "get", "config|get", "@read", "select|0"
  };
  struct FirstArgument {
    uint16_t command = 0;
    std::string value;
  };

  runtime::Status add_keys(std::string_view rule);
  runtime::Status add_channels(std::string_view glob);
  runtime::Status change_commands(std::string_view name, bool allowed,
                                  const CommandTable& commands);
  runtime::Status allow_first_argument(std::string_view name, const CommandTable& commands);
  void set_all_commands(bool allowed, const CommandTable& commands);
  void set_command(const CommandSpec& spec, bool allowed);
  void note_rule(std::string_view name, bool allows);
  bool allows_command(const CommandSpec& spec, Args args) const;
  bool allows_key(std::string_view key, Bits flags) const;

  std::vector<bool> allowed_;               // by CommandSpec::id; what is missing is not
  bool future_commands_ = false;            // also those of later releases
  std::vector<CommandRule> command_rules_;  // since all commands were allowed, or none
  std::vector<FirstArgument> first_arguments_;
  bool all_keys_ = false, all_channels_ = false;
  std::vector<KeyPattern> keys_;
  std::vector<std::string> channels_;
};

}  // namespace quorate::redis
