#include "quorate/protocol/table/command_reply.h"

#include <algorithm>
#include <bit>
#include <functional>
#include <string>
#include <vector>

#include "quorate/protocol/table/glob.h"

#include "protocol/table/command_syntax.h"

namespace quorate::redis {
namespace {

constexpr size_t kFirstName = 2;  // behind COMMAND and its subcommand

using Specs = std::vector<const CommandSpec*>;

// The commands that the request names, null for those that do not exist. Without names, all.
Specs commands_asked_for(const CommandTable& table, Args args) {
  Specs specs;
  if (args.size() <= kFirstName) {
    for (const CommandSpec& spec : table.commands()) specs.push_back(&spec);
    return specs;
  }
  for (const std::string_view name : args.subspan(kFirstName))
    specs.push_back(table.find_full(name));
  return specs;
}

void write_names(Bits bits, ConstList<NamedBit> names, std::string_view prefix,
                 ReplyWriter& reply) {
  Bits known = 0;
  for (const NamedBit& named : names) known |= named.bit;
  reply.set(static_cast<size_t>(std::popcount(bits & known)));
  for (const NamedBit& named : names) {
    if ((bits & named.bit) != 0) reply.simple(std::string(prefix).append(named.name));
  }
}

// Writes one step of a search for keys, up to the header of the map of its parameters.
void begin_key_search(std::string_view type, size_t parameters, ReplyWriter& reply) {
  reply.map(2);
  reply.bulk("type");
  reply.bulk(type);
  reply.bulk("spec");
  reply.map(parameters);
}

void write_parameter(std::string_view name, int64_t value, ReplyWriter& reply) {
  reply.bulk(name);
  reply.integer(value);
}

void write_begin_search(const KeySpec& spec, ReplyWriter& reply) {
  reply.bulk("begin_search");
  switch (spec.begin) {
    case KeySpec::Begin::index:
      begin_key_search("index", 1, reply);
      return write_parameter("index", spec.index, reply);
    case KeySpec::Begin::keyword:
      begin_key_search("keyword", 2, reply);
      reply.bulk("keyword");
      reply.bulk(spec.keyword);
      return write_parameter("startfrom", spec.start_from, reply);
    case KeySpec::Begin::unknown:
      return begin_key_search("unknown", 0, reply);
  }
}

void write_find_keys(const KeySpec& spec, ReplyWriter& reply) {
  reply.bulk("find_keys");
  switch (spec.find) {
    case KeySpec::Find::range:
      begin_key_search("range", 3, reply);
      write_parameter("lastkey", spec.last_key, reply);
      write_parameter("keystep", spec.key_step, reply);
      return write_parameter("limit", spec.limit, reply);
    case KeySpec::Find::keynum:
      begin_key_search("keynum", 3, reply);
      write_parameter("keynumidx", spec.key_num_index, reply);
      write_parameter("firstkey", spec.first_key, reply);
      return write_parameter("keystep", spec.key_step, reply);
    case KeySpec::Find::unknown:
      return begin_key_search("unknown", 0, reply);
  }
}

void write_key_specs(ConstList<KeySpec> specs, ReplyWriter& reply) {
  reply.set(specs.size());
  for (const KeySpec& spec : specs) {
    reply.map(spec.notes.empty() ? 3 : 4);
    if (!spec.notes.empty()) {
      reply.bulk("notes");
      reply.bulk(spec.notes);
    }
    reply.bulk("flags");
    write_names(spec.flags, key_flag_names(), "", reply);
    write_begin_search(spec, reply);
    write_find_keys(spec, reply);
  }
}

void write_info(const CommandSpec* spec, ReplyWriter& reply) {
  if (spec == nullptr) {
    reply.null();
    return;
  }
  reply.array(10);
  reply.bulk(spec->full_name);
  reply.integer(spec->arity);
  write_names(spec->flags, command_flag_names(), "", reply);
  reply.integer(spec->first_key);
  reply.integer(spec->last_key);
  reply.integer(spec->key_step);
  write_names(spec->categories, acl_category_names(), "@", reply);
  reply.set(spec->tips.size());
  for (const std::string_view tip : spec->tips) reply.bulk(tip);
  write_key_specs(spec->keys, reply);
  if (spec->subcommands.empty()) {
    reply.set(0);
    return;
  }
  reply.array(spec->subcommands.size());
  for (const CommandSpec& sub : spec->subcommands) write_info(&sub, reply);
}

// A field of a map reply. It is omitted if its value is empty.
struct Field {
  std::string_view name;
  std::string_view value;
};

size_t present(std::initializer_list<Field> fields) {
  return static_cast<size_t>(
      std::count_if(fields.begin(), fields.end(), [](const Field& f) { return !f.value.empty(); }));
}

void write_fields(std::initializer_list<Field> fields, ReplyWriter& reply) {
  for (const Field& field : fields) {
    if (field.value.empty()) continue;
    reply.bulk(field.name);
    reply.bulk(field.value);
  }
}

constexpr NamedBit kDocFlagNames[] = {{doc_flag::kDeprecated, "deprecated"},
                                      {doc_flag::kSyscmd, "syscmd"}};

// Key arguments appear in the order of the key specs. `key_spec` is the index of the next spec.
void write_arguments(const std::vector<CommandArgument>& arguments, int64_t& key_spec,
                     ReplyWriter& reply) {
  reply.array(arguments.size());
  for (const CommandArgument& argument : arguments) {
    const bool nested = !argument.arguments.empty();
    const bool key = argument.type == "key";
    const std::string_view shown =
        argument.display_text.empty() ? argument.name : argument.display_text;
    const std::initializer_list<Field> before = {
        {"name", argument.name}, {"type", argument.type}, {"display_text", nested ? "" : shown}};
    const std::initializer_list<Field> after = {{"token", argument.token},
                                                {"since", argument.since}};
    const std::initializer_list<std::pair<bool, std::string_view>> all_flags = {
        {argument.optional, "optional"},
        {argument.multiple, "multiple"},
        {argument.multiple_token, "multiple_token"}};
    const auto flags = static_cast<size_t>(
        std::ranges::count(all_flags, true, &std::pair<bool, std::string_view>::first));
    const bool empty_token = argument.type == "pure-token" && argument.token.empty();
    reply.map(present(before) + present(after) + (empty_token ? 1 : 0) + (key ? 1 : 0) +
              (flags != 0 ? 1 : 0) + (nested ? 1 : 0));
    write_fields(before, reply);
    if (key) {
      reply.bulk("key_spec_index");
      reply.integer(key_spec++);
    }
    if (empty_token) {
      reply.bulk("token");
      reply.bulk("");
    }
    write_fields(after, reply);
    if (flags != 0) {
      reply.bulk("flags");
      reply.set(flags);
      for (const auto& [set, name] : all_flags) {
        if (set) reply.simple(name);
      }
    }
    if (nested) {
      reply.bulk("arguments");
      write_arguments(argument.arguments, key_spec, reply);
    }
  }
}

void write_history(ConstList<HistoryEntry> history, ReplyWriter& reply) {
  reply.bulk("history");
  reply.set(history.size());
  for (const HistoryEntry& entry : history) {
    reply.array(2);
    reply.bulk(entry.since);
    reply.bulk(entry.change);
  }
}

void write_docs(const CommandSpec& spec, ReplyWriter& reply) {
  const std::initializer_list<Field> before = {{"summary", spec.summary},
                                               {"since", spec.since},
                                               {"group", spec.group.name},
                                               {"complexity", spec.complexity}};
  const std::initializer_list<Field> after = {{"deprecated_since", spec.deprecated_since},
                                              {"replaced_by", spec.replaced_by}};
  reply.bulk(spec.full_name);
  reply.map(present(before) + present(after) + (spec.doc_flags != 0 ? 1 : 0) +
            (spec.history.empty() ? 0 : 1) + (spec.syntax.empty() ? 0 : 1) +
            (spec.subcommands.empty() ? 0 : 1));
  write_fields(before, reply);
  if (spec.doc_flags != 0) {
    reply.bulk("doc_flags");
    write_names(spec.doc_flags, kDocFlagNames, "", reply);
  }
  write_fields(after, reply);
  if (!spec.history.empty()) write_history(spec.history, reply);
  if (!spec.syntax.empty()) {
    reply.bulk("arguments");
    int64_t key_spec = 0;
    write_arguments(parse_syntax(spec.syntax), key_spec, reply);
  }
  if (!spec.subcommands.empty()) {
    reply.bulk("subcommands");
    reply.map(spec.subcommands.size());
    for (const CommandSpec& sub : spec.subcommands) write_docs(sub, reply);
  }
}

// Returns the FILTERBY option of COMMAND LIST, or null on a syntax error.
std::function<bool(const CommandSpec&)> parse_filter(Args args) {
  if (args.size() == kFirstName) return [](const CommandSpec&) { return true; };
  if (args.size() != kFirstName + 3 || !same_name(args[kFirstName], "FILTERBY")) return nullptr;
  const std::string_view kind = args[kFirstName + 1];
  const std::string_view value = args[kFirstName + 2];
  if (same_name(kind, "MODULE")) {
    // The commands of a module without a data type form a group of its name.
    return [value](const CommandSpec& spec) {
      return spec.has(command_flag::kModule) &&
             (spec.type != nullptr ? spec.type->module->name : spec.group.name) == value;
    };
  }
  if (same_name(kind, "ACLCAT")) {
    const Bits category = acl_category_by_name(value).value_or(0);
    return [category](const CommandSpec& spec) { return (spec.categories & category) != 0; };
  }
  if (!same_name(kind, "PATTERN")) return nullptr;
  return [value](const CommandSpec& spec) { return glob_match(value, spec.full_name, true); };
}

void reply_keys(const CommandTable& table, Args args, bool with_flags, ReplyWriter& reply) {
  const Args call = args.subspan(kFirstName);
  const CommandSpec* const spec = table.find(call);
  if (spec == nullptr) return reply.error("ERR Invalid command specified");
  if (spec->keys.empty()) return reply.error("ERR The command has no key arguments");
  if (!spec->arity_fits(call.size()))
    return reply.error("ERR Invalid number of arguments specified for command");
  KeyReferences keys;
  const bool valid = find_keys(*spec, call, keys);
  if (keys.empty() && (!valid || !spec->has(command_flag::kNoMandatoryKeys)))
    return reply.error("ERR Invalid arguments specified for command");
  if (spec->second_database != nullptr && keys[0].index == keys[1].index) keys.pop_back();
  reply.array(keys.size());
  for (const KeyReference& key : keys) {
    if (with_flags) reply.array(2);
    reply.bulk(call[key.index]);
    if (with_flags) write_names(key.flags, key_flag_names(), "", reply);
  }
}

}  // namespace

void reply_command(const CommandTable& table, Args, ReplyWriter& reply) {
  reply.array(table.commands().size());
  for (const CommandSpec& spec : table.commands()) write_info(&spec, reply);
}

void reply_command_count(const CommandTable& table, Args, ReplyWriter& reply) {
  reply.integer(static_cast<int64_t>(table.commands().size()));
}

void reply_command_info(const CommandTable& table, Args args, ReplyWriter& reply) {
  const Specs specs = commands_asked_for(table, args);
  reply.array(specs.size());
  for (const CommandSpec* const spec : specs) write_info(spec, reply);
}

void reply_command_docs(const CommandTable& table, Args args, ReplyWriter& reply) {
  Specs specs = commands_asked_for(table, args);
  std::erase(specs, nullptr);
  reply.map(specs.size());
  for (const CommandSpec* const spec : specs) write_docs(*spec, reply);
}

void reply_command_list(const CommandTable& table, Args args, ReplyWriter& reply) {
  const auto accepts = parse_filter(args);
  if (!accepts) return reply.error("ERR syntax error");
  Specs listed;
  for (const CommandSpec& spec : table.commands()) {
    if (accepts(spec)) listed.push_back(&spec);
    for (const CommandSpec& sub : spec.subcommands) {
      if (accepts(sub)) listed.push_back(&sub);
    }
  }
  reply.array(listed.size());
  for (const CommandSpec* const spec : listed) reply.bulk(spec->full_name);
}

void reply_command_getkeys(const CommandTable& table, Args args, ReplyWriter& reply) {
  reply_keys(table, args, false, reply);
}

void reply_command_getkeysandflags(const CommandTable& table, Args args, ReplyWriter& reply) {
  reply_keys(table, args, true, reply);
}

void reply_module_list(ReplyWriter& reply, const CommandTable& table) {
  const auto& modules = table.modules();
  reply.array(modules.size());
  for (const ModuleInfo* const module : modules) {
    reply.map(4);
    reply.bulk("name");
    reply.bulk(module->name);
    reply.bulk("ver");
    reply.integer(module->version);
    reply.bulk("path");
    reply.bulk("");
    reply.bulk("args");
    reply.array(0);
  }
}

}  // namespace quorate::redis
