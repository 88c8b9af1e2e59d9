// FT.CONFIG, which reads and changes the directives `search-…` under the names that the module of
// Redis has for them. Source: RediSearch 2.10.
#include <algorithm>
#include <array>
#include <string>
#include <vector>

#include "quorate/engine/shard_env.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/glob.h"

#include "search/command_lists.h"
#include "search/text/words.h"

namespace quorate::redis::search {
namespace {

// An option has either a directive, or a value that cannot be changed.
struct ModuleOption {
  std::string_view name;
  std::string_view directive = {};
  uint64_t EngineSettings::* setting = nullptr;
  std::string_view fixed_value = {};
};

constexpr ModuleOption kModuleOptions[] = {
    {"DEFAULT_DIALECT", "search-default-dialect", &EngineSettings::search_default_dialect},
    {"MAXEXPANSIONS", "search-max-prefix-expansions", &EngineSettings::search_expansions_max},
    {"MAXPREFIXEXPANSIONS", "search-max-prefix-expansions", &EngineSettings::search_expansions_max},
    {"MAXSEARCHRESULTS", "search-max-search-results", &EngineSettings::search_results_max},
    {"MINPREFIX", "search-min-prefix", &EngineSettings::search_prefix_min},
    {"TIMEOUT", "search-timeout", &EngineSettings::search_timeout_ms},
    {.name = "DEFAULT_SCORER", .fixed_value = "BM25STD"},
    {.name = "MINSTEMLEN", .fixed_value = "4"},
    {.name = "ON_TIMEOUT", .fixed_value = "fail"},
};

void ft_config_get_command(CommandContext& context) {
  constexpr size_t kOptionPatternBytesMax = 256;
  const std::string pattern = upper_case(context.args[2].substr(0, kOptionPatternBytesMax));
  std::vector<const ModuleOption*> found;
  for (const ModuleOption& option : kModuleOptions) {
    if (glob_match(pattern, option.name)) found.push_back(&option);
  }
  ReplyWriter& reply = context.reply;
  if (reply.resp3()) {
    reply.map(found.size());
  } else {
    reply.array(found.size());
  }
  for (const ModuleOption* const option : found) {
    if (!reply.resp3()) reply.array(2);
    reply.bulk(option->name);
    if (option->setting == nullptr) {
      reply.bulk(option->fixed_value);
    } else {
      reply.bulk(std::to_string(context.env.settings().*option->setting));
    }
  }
}

// The handler of CONFIG SET checks the value and shares it with the cluster.
void ft_config_set_command(CommandContext& context) {
  const std::string_view name = context.args[2];
  std::string_view value = context.args[3];
  const auto* const option = std::ranges::find_if(
      kModuleOptions, [name](const ModuleOption& each) { return same_name(each.name, name); });
  if (option == std::end(kModuleOptions)) throw Refusal("Invalid option");
  if (option->setting == nullptr) {
    if (same_name(value, option->fixed_value)) return context.reply.ok();
    refuse_unsupported(std::string(option->name) + " " + excerpt(value));
  }
  // With -1 only the limit of Quorate applies.
  if (option->setting == &EngineSettings::search_results_max && value == "-1") value = "1000000";
  const std::array<std::string_view, 4> args{"CONFIG", "SET", option->directive, value};
  CommandContext translated = context;
  translated.args = args;
  context.env.commands().find(translated.args)->handler(translated);
}

constexpr Bits kConfigures = command_flag::kModule | command_flag::kAdmin |
                             command_flag::kNoScript | command_flag::kConstantTime;

constexpr CommandSpec kModuleOptionCommands[] = {
    CommandSpec("get", 3, kConfigures, {}, ft_config_get_command, "option", "1.0.0", "O(1)",
                "Reads the settings of search whose names match a pattern."),
    CommandSpec("set", 4, kConfigures, {}, handler<ft_config_set_command>, "option value", "1.0.0",
                "O(1)", "Changes a setting of search on all nodes."),
};

constexpr CommandSpec kSearchConfigCommands[] = {
    CommandSpec("ft.config", -2, command_flag::kModule, {}, nullptr, "", "1.0.0",
                "Varies by subcommand.", "Reads or changes the settings of search.",
                {.subcommands = kModuleOptionCommands}),
};

}  // namespace

ConstList<CommandSpec> config_commands() { return kSearchConfigCommands; }

}  // namespace quorate::redis::search
