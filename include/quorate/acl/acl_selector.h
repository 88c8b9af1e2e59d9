// AclSelector is one set of ACL permissions: which commands may run, in which databases, and on
// which keys and channels.
//
// It is built from rules in the syntax of ACL SETUSER, and text() returns rules that rebuild it. An
// error is the reason that ACL SETUSER reports.
//
// Thread: one at a time. Source: Redis 7.0 acl.c.
#pragma once

#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/acl/acl_databases.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/runtime/error.h"

namespace quorate::redis {

// The reason why a command is denied. If several selectors deny it, the greatest value is reported.
struct AclDenial {
  enum class Reason : uint8_t { database, command, key, channel };
  Reason reason = Reason::command;
  size_t argument = 0;  // index of the denied database, key or channel, or else 0

  auto operator<=>(const AclDenial&) const = default;
};

class AclSelector {
 public:
  enum class Name : uint8_t { channel, pattern };

  explicit AclSelector(bool all_channels) : all_channels_(all_channels) {}

  runtime::Status apply(std::string_view rule, const CommandTable& commands);

  bool allows_all() const {
    return future_commands_ && command_rules_.empty() && all_keys_ && all_channels_ &&
           !databases_.is_limited();
  }
  const AclDatabases& databases() const { return databases_; }
  std::optional<AclDenial> denial(const CommandSpec& spec, Args args, SelectedDatabase db) const;
  // A subscription pattern must equal an allowed pattern literally.
  bool allows_channel(std::string_view name, Name kind) const;
  bool reads_every_key() const;
  // Whether the command may return a key that its arguments do not name.
  bool lets_read(const CommandSpec& spec, uint16_t db, std::string_view key) const {
    return databases_.contains(db) && allows_command(spec, {}) &&
           (all_keys_ || allows_key(key, key_flag::kAccess));
  }

  // Whether every key that begins with the prefix may be read.
  bool reads_keys_with(std::string_view prefix) const;

  // Calls visit(glob, allows_reads) for each key pattern. `allkeys` is no pattern.
  template <class Visit>
  void visit_key_patterns(const Visit& visit) const {
    for (const KeyPattern& pattern : keys_) visit(pattern.glob, (pattern.access & kRead) != 0);
  }

  // These return the rules as ACL GETUSER shows them.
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

  std::vector<bool> allowed_;     // Indexed by CommandSpec::id. IDs beyond the end are denied.
  bool future_commands_ = false;  // Whether commands of later releases are allowed (+@all).
  std::vector<CommandRule> command_rules_;  // the rules since the last +@all or -@all
  std::vector<FirstArgument> first_arguments_;
  bool all_keys_ = false, all_channels_ = false;
  std::vector<KeyPattern> keys_;
  std::vector<std::string> channels_;
  AclDatabases databases_;
};

}  // namespace quorate::redis
