// The JSON commands that read values of any type, strings and objects.
#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"
#include "quorate/engine/reply_limit.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/storage/store/memory/store_compression.h"

#include "types/command_parts.h"
#include "types/json/json_call.h"
#include "types/json/json_type.h"

namespace quorate::redis::json {
namespace {

// ---- JSON.GET and JSON.MGET

// Appends an array of all matches, or only the first match. Returns false if that does not exist.
bool append_matches(Document& document, Query& query, const Path& path, bool as_array,
                    std::string& out) {
  const Nodes matches = query.select(path.segments);
  if (as_array) out += '[';
  for (const Node& node : matches) {
    if (&node != matches.data()) out += ',';
    document.append_text(node, out);
    check_reply_bytes(out.size());
    if (!as_array) return true;
  }
  out += ']';
  return as_array;
}

std::string text_of_paths(Document& document, const Node& root, Args paths) {
  std::vector<Path> parsed;
  size_t bytes = 0;
  for (const std::string_view path : paths) {
    bytes += path.size();
    if (bytes > kPathBytesMax) throw Refusal("ERR the paths exceed 64 KiB");
    parsed.push_back(parse_path(path));
  }
  const bool as_array = !std::ranges::all_of(parsed, &Path::is_legacy);
  Query query(document, root);
  std::string out;
  std::set<std::string_view> seen;
  for (size_t i = 0; i < paths.size(); ++i) {
    if (paths.size() > 1) {
      if (!seen.insert(paths[i]).second) continue;
      append_name(out.append(i == 0 ? "{\"" : ",\""), paths[i]);
      out += "\":";
    }
    if (!append_matches(document, query, parsed[i], as_array, out)) throw Refusal(kNoSuchPath);
  }
  if (paths.size() > 1) out += '}';
  return out;
}

void reply_whole_document(ReplyWriter& reply, Document& document, bool as_array) {
  std::string scratch;
  const auto text = document.whole_text(scratch);
  if (!text) return reply.null();
  if (!as_array) return reply.bulk(*text);
  std::string array;
  array.reserve(text->size() + 2);
  reply.bulk((array += '[').append(*text) += ']');
}

void json_get_command(CommandContext& context) {
  Layout layout;
  boost::container::small_vector<std::string_view, 4> paths;
  for (size_t at = 2; at < context.args.size(); ++at) {
    const std::string_view word = context.args[at];
    std::string_view* const option = same_name(word, "INDENT")    ? &layout.indent
                                     : same_name(word, "NEWLINE") ? &layout.newline
                                     : same_name(word, "SPACE")   ? &layout.space
                                                                  : nullptr;
    if (option != nullptr) {
      if (++at == context.args.size()) return reply_wrong_arity(context);
      *option = context.args[at];
    } else if (same_name(word, "FORMAT")) {
      if (++at == context.args.size()) return reply_wrong_arity(context);
      if (!same_name(context.args[at], "STRING") && !same_name(context.args[at], "STRINGS"))
        throw Refusal("ERR only FORMAT STRING is supported by Quorate");
    } else if (!same_name(word, "NOESCAPE")) {
      paths.push_back(word);
    }
  }
  if (paths.empty()) paths.emplace_back(".");
  Document document = open_document(context);
  if (layout.is_compact() && paths.size() == 1 && (paths[0] == "." || paths[0] == "$")) {
    return reply_whole_document(context.reply, document, paths[0] == "$");
  }
  const auto root = document.root();
  if (!root) return context.reply.null();
  std::string text = text_of_paths(document, *root, {paths.data(), paths.size()});
  if (!layout.is_compact()) text = lay_out(text, layout);
  context.reply.bulk(text);
}

std::optional<std::string> text_at(Document& document, const Path& path) {
  const bool is_document = document.exists() && document.key().type() == Document::kType;
  const auto root = is_document ? document.root() : std::nullopt;
  if (!root) return std::nullopt;
  Query query(document, *root);
  std::string text;
  if (!append_matches(document, query, path, !path.is_legacy, text)) return std::nullopt;
  return text;
}

// A key that is named again is not read again, so a reply that is too large is refused quickly.
void json_mget_command(CommandContext& context) {
  const Path path = parse_path(context.args.back());
  std::map<std::string_view, std::optional<std::string>> texts;
  SharedBudget budget;
  size_t bytes = 0;
  for (size_t i = 0; i < context.keys.size(); ++i) {
    const auto [at, is_new] = texts.try_emplace(context.keys[i].name);
    if (is_new) {
      Document document(context.space, read_key(context, i));
      at->second = text_at(document, path);
      budget.charge(document);
    }
    if (at->second) bytes += at->second->size();
    if (i != 0 && bytes > reply_bytes_max(context.env)) return context.reply.error(kReplyTooLarge);
  }
  context.reply.array(context.keys.size());
  for (const object::Key& key : context.keys) {
    context.reply.bulk_or_null(texts.at(key.name));
  }
}

// ---- properties of values

void json_type_command(CommandContext& context) {
  Call call(context);
  if (context.reply.resp3()) context.reply.array(1);
  if (!call.has_key() || (call.is_legacy() && call.matches().empty())) return context.reply.null();
  call.reply_each(std::nullopt, [&](const Node& node) {
    constexpr std::string_view kNames[] = {"null",   "boolean", "number",
                                           "string", "array",   "object"};
    const bool is_integer = node.kind() == Kind::number &&
                            !std::holds_alternative<double>(call.document().number(node));
    context.reply.bulk(is_integer ? "integer" : kNames[std::to_underlying(node.kind())]);
  });
}

void json_strlen_command(CommandContext& context) {
  Call call(context);
  if (call.is_legacy() && !call.has_key()) return context.reply.null();
  call.reply_each(Kind::string, [&](const Node& node) {
    call.document().spend_on(node.text);
    context.reply.integer(std::ssize(unescape(inside(node.text))));
  });
}

void json_objlen_command(CommandContext& context) {
  Call call(context);
  if (call.is_legacy() && (!call.has_key() || call.matches().empty())) return context.reply.null();
  call.reply_each(Kind::object, [&](const Node& node) {
    context.reply.integer(std::ssize(Container(call.document(), node)));
  });
}

void json_objkeys_command(CommandContext& context) {
  Call call(context);
  if (call.is_legacy() && (!call.has_key() || call.matches().empty())) return context.reply.null();
  call.reply_each(Kind::object, [&](const Node& node) {
    Container object(call.document(), node);
    context.reply.array(object.size());
    object.visit([&](const Node& member) { context.reply.bulk(unescape(member.key)); });
  });
}

void reply_as_resp(ReplyWriter& reply, Document& document, const Node& node) {
  if (!is_container(node.text)) document.spend_on(node.text);
  if (node.kind() == Kind::null) return reply.null();
  if (node.kind() == Kind::boolean) return reply.simple(node.text);
  if (node.kind() == Kind::string) return reply.bulk(unescape(inside(node.text)));
  if (node.kind() == Kind::number) {
    const Number number = document.number(node);
    if (as_int64(number)) return reply.integer(*as_int64(number));
    return reply.double_(as_double(number));
  }
  const bool is_object = node.kind() == Kind::object;
  Container container(document, node);
  reply.array(1 + container.size() * (is_object ? 2 : 1));
  reply.simple(node.text.substr(0, 1));
  container.visit([&](const Node& child) {
    if (is_object) reply.bulk(unescape(child.key));
    reply_as_resp(reply, document, child);
  });
}

void json_resp_command(CommandContext& context) {
  Call call(context);
  if (!call.has_key()) return context.reply.null();
  call.reply_each(std::nullopt,
                  [&](const Node& node) { reply_as_resp(context.reply, call.document(), node); });
}

// The size of a value below the root is that of its text.
void json_debug_memory_command(CommandContext& context) {
  Call call(context, 3);
  if (!call.has_key()) {
    if (call.is_legacy()) return context.reply.integer(0);
    return context.reply.array(0);
  }
  call.reply_each(std::nullopt, [&](const Node& node) {
    if (node.depth == 0) {
      const size_t bytes = storage::StoreCompression(context.env.store())
                               .reported_bytes(*call.document().key().entry);
      return context.reply.integer(static_cast<int64_t>(bytes));
    }
    std::string text;
    call.document().append_text(node, text);
    context.reply.integer(std::ssize(text));
  });
}

void json_debug_help_command(CommandContext& context) {
  context.reply.array(2);
  context.reply.bulk("MEMORY <key> [path] - measures how many bytes a value takes");
  context.reply.bulk("HELP                - lists these subcommands");
}

// ---- the table's entries

constexpr KeySpec kKeysBeforePath[] = {
    {.flags = key_flag::kRo | key_flag::kAccess, .last_key = -2}};

constexpr CommandSpec kJsonDebugSubcommands[] = {
    CommandSpec("help", 2, command_flag::kConstantTime, {}, &json_debug_help_command, "", "1.0.0",
                "O(1)", "Lists the JSON.DEBUG subcommands and their arguments."),
    CommandSpec("memory", -3, kReadonly, kKeyOfSubcommand, &handler<json_debug_memory_command>,
                "key path?", "1.0.0", kOverValues,
                "Measures how many bytes each selected JSON value takes."),
};

constexpr CommandSpec kJsonReadCommands[] = {
    CommandSpec("json.debug", -2, 0, {}, nullptr, "", "1.0.0", "Varies by subcommand.",
                "Inspects how JSON documents are stored.", {.subcommands = kJsonDebugSubcommands}),
    CommandSpec("json.get", -2, kReadonly, kKeyRead, &handler<json_get_command>,
                "key INDENT=indent? NEWLINE=newline? SPACE=space? path?*", "1.0.0", kOverValues,
                "Serializes the selected parts of a document as JSON text."),
    CommandSpec("json.mget", -3, kReadonly, kKeysBeforePath, &handler<json_mget_command>,
                "key* path", "1.0.0", kOverValues,
                "Evaluates one path in each of several JSON documents.",
                {.per_key = "json.mget", .combine = Combine::array}),
    CommandSpec("json.objkeys", -2, kReadonly, kKeyRead, &handler<json_objkeys_command>,
                "key path?", "1.0.0", kOverValues,
                "Lists the member names of each selected JSON object."),
    CommandSpec("json.objlen", -2, kReadonly, kKeyRead, &handler<json_objlen_command>, "key path?",
                "1.0.0", kOverPath, "Counts the members of each selected JSON object."),
    CommandSpec("json.resp", -2, kReadonly, kKeyRead, &handler<json_resp_command>, "key path?",
                "1.0.0", kOverValues, "Converts the selected JSON values to nested RESP replies."),
    CommandSpec("json.strlen", -2, kReadonly, kKeyRead, &handler<json_strlen_command>, "key path?",
                "1.0.0", kOverValues, "Counts the bytes of each selected JSON string."),
    CommandSpec("json.type", -2, kReadonly, kKeyRead, &handler<json_type_command>, "key path?",
                "1.0.0", kOverPath, "Names the type of each selected JSON value."),
};

}  // namespace

ConstList<CommandSpec> read_commands() { return kJsonReadCommands; }

}  // namespace quorate::redis::json
