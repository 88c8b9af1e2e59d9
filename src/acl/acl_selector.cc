#include "quorate/acl/acl_selector.h"

#include <algorithm>
#include <array>

#include "quorate/protocol/table/glob.h"
#include "quorate/runtime/words.h"

namespace quorate::redis {
namespace {

// Redis commands that ACL rules may name even if they are not in the command table.
constexpr std::array<std::string_view, 9> kRedisOnlyCommands = {
    "failover", "module|load", "module|loadex", "module|unload", "pfselftest",
    "psync",    "replconf",    "script|debug",  "sync"};

// Redis's key specs for these types do not say that data is read or written, so that a pattern with
// only %R would allow their writes. COMMAND reports those specs, and the check completes them.
Bits checked_key_flags(const CommandSpec& spec, Bits flags) {
  constexpr Bits kTypes = acl_category::kCuckoo | acl_category::kTopK | acl_category::kTDigest;
  if ((spec.categories & kTypes) == 0) return flags;
  return spec.may_write() && (flags & key_flag::kRw) != 0 ? key_flag::kUpdate : key_flag::kAccess;
}

constexpr const char* kSyntax = "Syntax error";
constexpr const char* kUnknownCommand = "Unknown command or category name in ACL";

bool is_pattern(std::string_view text) {
  return text.find_first_of(std::string_view(" \t\n\v\f\r\0", 7)) == std::string_view::npos;
}

void append_word(std::string& text, std::string_view word) {
  if (!text.empty()) text += ' ';
  text += word;
}

// The arguments that name channels.
struct ChannelArguments {
  size_t first = 1, end = 1;
  AclSelector::Name kind = AclSelector::Name::channel;
};

ChannelArguments channels_of(const CommandSpec& spec, Args args) {
  if (spec.code == CommandCode::publish || spec.code == CommandCode::spublish) return {1, 2};
  if (spec.code == CommandCode::subscribe || spec.code == CommandCode::ssubscribe) {
    return {1, args.size()};
  }
  if (spec.code == CommandCode::psubscribe) return {1, args.size(), AclSelector::Name::pattern};
  return {};
}

}  // namespace

// ---- rules

runtime::Status AclSelector::apply(std::string_view rule, const CommandTable& commands) {
  const auto is = [rule](std::string_view word, std::string_view sign) {
    return same_name(rule, word) || same_name(rule, sign);
  };
  if (is("allkeys", "~*") || same_name(rule, "resetkeys")) {
    all_keys_ = !same_name(rule, "resetkeys");
    keys_.clear();
  } else if (is("allchannels", "&*") || same_name(rule, "resetchannels")) {
    all_channels_ = !same_name(rule, "resetchannels");
    channels_.clear();
  } else if (is("allcommands", "+@all") || is("nocommands", "-@all")) {
    set_all_commands(is("allcommands", "+@all"), commands);
  } else if (AclDatabases::is_rule(rule)) {
    return databases_.apply(rule);
  } else if (rule.starts_with('~') || rule.starts_with('%')) {
    return add_keys(rule);
  } else if (rule.starts_with('&')) {
    return add_channels(rule.substr(1));
  } else if (rule.starts_with('+') || rule.starts_with('-')) {
    return change_commands(rule.substr(1), rule.starts_with('+'), commands);
  } else {
    return runtime::fail(kSyntax);
  }
  return {};
}

runtime::Status AclSelector::add_keys(std::string_view rule) {
  const size_t tilde = std::min(rule.find('~'), rule.size());
  const std::string_view sign = rule.substr(0, tilde);  // "%R"
  const auto has = [sign](const char* letter) {
    return sign.find_first_of(letter) != std::string_view::npos;
  };
  const Bits access =
      sign.empty() ? kRead | kWrite : (has("Rr") ? kRead : 0) | (has("Ww") ? kWrite : 0);
  const bool known_sign = sign.find_first_not_of("%RrWw") == std::string_view::npos;
  if (access == 0 || !known_sign) return runtime::fail(kSyntax);
  if (all_keys_) {
    return runtime::fail(
        "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not "
        "have any effect. Try 'resetkeys' to start with an empty list of patterns");
  }
  const std::string_view glob = rule.substr(std::min(tilde + 1, rule.size()));  // may be empty
  if (!is_pattern(glob)) return runtime::fail(kSyntax);
  const auto known = std::ranges::find(keys_, glob, &KeyPattern::glob);
  if (known != keys_.end()) {
    known->access |= access;
  } else {
    keys_.push_back({access, std::string(glob)});
  }
  return {};
}

runtime::Status AclSelector::add_channels(std::string_view glob) {
  if (all_channels_) {
    return runtime::fail(
        "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does "
        "not have any effect. Try 'resetchannels' to start with an empty list of channels");
  }
  if (!is_pattern(glob)) return runtime::fail(kSyntax);
  if (!std::ranges::contains(channels_, glob)) channels_.emplace_back(glob);
  return {};
}

runtime::Status AclSelector::change_commands(std::string_view name, bool allowed,
                                             const CommandTable& commands) {
  const auto is_name = [name](std::string_view other) { return same_name(name, other); };
  if (name.starts_with('@')) {
    const auto category = acl_category_by_name(name.substr(1));
    if (!category) return runtime::fail(kUnknownCommand);
    for (const CommandSpec& spec : commands.commands()) {
      if ((spec.categories & *category) != 0) set_command(spec, allowed);
      for (const CommandSpec& part : spec.subcommands) {
        if ((part.categories & *category) != 0) set_command(part, allowed);
      }
    }
  } else if (const CommandSpec* const spec = commands.find_full(name)) {
    set_command(*spec, allowed);
  } else if (std::ranges::none_of(kRedisOnlyCommands, is_name)) {
    if (!allowed) return runtime::fail(kUnknownCommand);
    if (auto status = allow_first_argument(name, commands); !status) return status;
  }
  note_rule(name, allowed);
  return {};
}

// Handles a rule such as "+select|0", which allows a command only with that first argument.
runtime::Status AclSelector::allow_first_argument(std::string_view name,
                                                  const CommandTable& commands) {
  const size_t bar = std::min(name.find('|'), name.size());
  const CommandSpec* const spec = commands.find_full(name.substr(0, bar));
  if (spec == nullptr) return runtime::fail(kUnknownCommand);
  const std::string_view value = name.substr(std::min(bar + 1, name.size()));
  if (value.empty()) return runtime::fail(kSyntax);
  const size_t second = value.find('|');
  if (second != std::string_view::npos &&
      CommandTable::find_subcommand(*spec, value.substr(0, second)) != nullptr) {
    return runtime::fail("Allowing first-arg of a subcommand is not supported");
  }
  if (!spec->subcommands.empty() || second != std::string_view::npos) {
    return runtime::fail(kUnknownCommand);
  }
  first_arguments_.push_back({spec->id, std::string(value)});
  return {};
}

void AclSelector::set_all_commands(bool allowed, const CommandTable& commands) {
  allowed_.assign(commands.id_count(), allowed);
  future_commands_ = allowed;
  command_rules_.clear();
  first_arguments_.clear();
}

void AclSelector::set_command(const CommandSpec& spec, bool allowed) {
  if (allowed_.size() <= spec.id) allowed_.resize(spec.id + 1);
  allowed_[spec.id] = allowed;
  std::erase_if(first_arguments_, [&](const auto& of) { return of.command == spec.id; });
  for (const CommandSpec& part : spec.subcommands) set_command(part, allowed);
}

// Records a rule for commands_text(). Rules keep their order, and overridden ones are dropped.
void AclSelector::note_rule(std::string_view name, bool allows) {
  std::string lower = runtime::lower_case(name);
  std::erase_if(command_rules_, [&](const CommandRule& rule) {
    return rule.name == lower || rule.name.starts_with(lower + '|');
  });
  if (command_rules_.empty() && allows == future_commands_) return;
  command_rules_.push_back({allows, std::move(lower)});
}

// ---- permissions

std::optional<AclDenial> AclSelector::denial(const CommandSpec& spec, Args args,
                                             SelectedDatabase db) const {
  if (const auto argument = databases_.denial(spec, args, db)) {
    return AclDenial{AclDenial::Reason::database, *argument};
  }
  if (!allows_command(spec, args)) return AclDenial{};
  KeyReferences
      keys;  // This stays empty if the arguments are malformed; the command then reports the error.
  if (!all_keys_) std::ignore = find_keys(spec, args, keys);
  for (const auto& [index, flags] : keys) {
    if (!allows_key(args[index], checked_key_flags(spec, flags)))
      return AclDenial{AclDenial::Reason::key, index};
  }
  const ChannelArguments channels = channels_of(spec, args);
  for (size_t i = channels.first; i < channels.end; ++i) {
    if (!allows_channel(args[i], channels.kind)) return AclDenial{AclDenial::Reason::channel, i};
  }
  return std::nullopt;
}

bool AclSelector::allows_command(const CommandSpec& spec, Args args) const {
  if (spec.has(command_flag::kNoAuth)) return true;
  if (spec.id < allowed_.size() && allowed_[spec.id]) return true;
  return std::ranges::any_of(first_arguments_, [&](const FirstArgument& of) {
    return of.command == spec.id && args.size() > 1 && same_name(args[1], of.value);
  });
}

bool AclSelector::allows_key(std::string_view key, Bits flags) const {
  constexpr Bits kWrites = key_flag::kInsert | key_flag::kDelete | key_flag::kUpdate;
  const Bits wanted =
      ((flags & key_flag::kAccess) != 0 ? kRead : 0) | ((flags & kWrites) != 0 ? kWrite : 0);
  return std::ranges::any_of(keys_, [&](const KeyPattern& pattern) {
    return (pattern.access & wanted) == wanted && glob_match(pattern.glob, key);
  });
}

// A pattern that ends in a wildcard and matches the prefix also matches whatever follows it.
bool AclSelector::reads_keys_with(std::string_view prefix) const {
  return all_keys_ || std::ranges::any_of(keys_, [&](const KeyPattern& pattern) {
           return (pattern.access & kRead) != 0 && pattern.glob.ends_with('*') &&
                  !pattern.glob.ends_with("\\*") && glob_match(pattern.glob, prefix);
         });
}

bool AclSelector::allows_channel(std::string_view name, Name kind) const {
  return all_channels_ || std::ranges::any_of(channels_, [&](const std::string& glob) {
           return kind == Name::pattern ? glob == name : glob_match(glob, name);
         });
}

bool AclSelector::reads_every_key() const {
  return all_keys_ || std::ranges::any_of(keys_, [](const KeyPattern& pattern) {
           return (pattern.access & kRead) != 0 && pattern.glob == "*";
         });
}

// ---- as text

std::string AclSelector::commands_text() const {
  std::string text = future_commands_ ? "+@all" : "-@all";
  for (const CommandRule& rule : command_rules_) {
    append_word(text, (rule.allows ? '+' : '-') + rule.name);
  }
  return text;
}

std::string AclSelector::keys_text() const {
  if (all_keys_) return "~*";
  std::string text;
  for (const KeyPattern& pattern : keys_) {
    const std::string_view sign = pattern.access == kRead    ? "%R~"
                                  : pattern.access == kWrite ? "%W~"
                                                             : "~";
    append_word(text, std::string(sign) + pattern.glob);
  }
  return text;
}

std::string AclSelector::channels_text() const {
  if (all_channels_) return "&*";
  std::string text;
  for (const std::string& glob : channels_) append_word(text, '&' + glob);
  return text;
}

std::string AclSelector::text() const {
  std::string text = keys_text();
  if (!all_channels_) append_word(text, "resetchannels");
  if (const std::string channels = channels_text(); !channels.empty()) append_word(text, channels);
  if (databases_.is_limited()) append_word(text, databases_.text());
  append_word(text, commands_text());
  return text;
}

}  // namespace quorate::redis
