// The JSON commands that set, merge and remove values of any type.
#include <algorithm>
#include <map>
#include <string>
#include <vector>

#include "quorate/engine/arguments.h"
#include "quorate/engine/sketch_limit.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/session/internal/propagated_command.h"

#include "types/command_parts.h"
#include "types/json/json_call.h"
#include "types/json/json_type.h"

namespace quorate::redis::json {
namespace {

// ---- merge patches (RFC 7396)

// Returns what a patch makes of a value that is no object. Arrays are not patches.
void append_without_nulls(std::string_view patch, std::string& out) {
  if (kind_of(patch) != Kind::object) return void(out += patch);
  out += '{';
  const StoredChildren members(nullptr, patch);
  for (size_t i = 0; i < members.size(); ++i) {
    const auto [name, value] = members[i];
    if (value == "null") continue;
    out.append(out.back() == '{' ? "\"" : ",\"").append(name).append("\":");
    append_without_nulls(value, out);
  }
  out += '}';
}

Value without_nulls(std::string_view patch, unsigned depth) {
  Value value{{}, depth};
  append_without_nulls(patch, value.text);
  return value;
}

// `depth` is an upper bound for that of the patch.
void merge_into(Document& document, Editor& editor, const Node& node, std::string_view patch,
                unsigned depth) {
  if (node.kind() != Kind::object || kind_of(patch) != Kind::object) {
    return editor.replace(node, without_nulls(patch, depth));
  }
  Container object(document, node);
  const StoredChildren members(nullptr, patch);
  for (size_t i = 0; i < members.size(); ++i) {
    const auto [name, value] = members[i];
    if (const auto member = object.member(name)) {
      if (value == "null") {
        editor.remove(*member);
      } else {
        merge_into(document, editor, *member, value, depth - 1);
      }
    } else if (value != "null") {
      editor.add_member(node, name, without_nulls(value, depth - 1));
    }
  }
}

// ---- JSON.SET, JSON.MSET and JSON.MERGE

class Assignment {
 public:
  enum class Mode : uint8_t { always, if_absent, if_present, merge, as_in_valkey };

  Assignment(std::string_view path, std::string_view value, Mode mode = Mode::always)
      : value_(parse_argument(value)), path_(parse_path(path)), mode_(mode) {}

  // Both return whether anything is set. check() changes nothing.
  bool check(Document& document) const {
    Editor editor(document);
    return path_.segments.empty() || plan(document, editor);
  }
  bool apply(Document& document) const {
    if (path_.segments.empty() &&
        (mode_ == Mode::always || mode_ == Mode::as_in_valkey || !document.has({}))) {
      if (mode_ != Mode::if_present) put_document(document, value_.text);
      return mode_ != Mode::if_present;
    }
    Editor editor(document);
    const bool is_set = plan(document, editor);
    editor.commit();
    return is_set;
  }

 private:
  bool plan(Document& document, Editor& editor) const {
    auto root = document.root();
    if (!root && mode_ == Mode::if_present) return false;
    if (!root) throw Refusal("ERR new objects must be created at the root");
    Query query(document, *std::move(root));
    if (mode_ == Mode::as_in_valkey && ends_with_name())
      return plan_members(document, query, editor);
    const Nodes matches = query.select(path_.segments);
    if (matches.empty()) return mode_ != Mode::if_present && plan_new_member(query, editor);
    if (mode_ == Mode::if_absent) return false;
    for (const Node& node : matches) {
      if (mode_ != Mode::merge) {
        editor.replace(node, value_);
        continue;
      }
      if (matches.size() > 1) document.spend(value_.text.size() / kPatchBytesPerStep);
      merge_into(document, editor, node, value_.text, value_.depth);
    }
    return true;
  }

  bool ends_with_name() const {
    const Segment& last = path_.segments.back();
    return last.is_singular() && last.selectors.front().type == Selector::Type::name &&
           std::ranges::none_of(path_.segments, &Segment::descends);
  }

  // valkey-json sets the member in every object that the rest of the path selects.
  bool plan_members(Document& document, Query& query, Editor& editor) const {
    const std::span<const Segment> path = path_.segments;
    const std::string& name = path.back().selectors.front().name;
    for (const Node& parent : query.select(path.first(path.size() - 1))) {
      if (parent.kind() != Kind::object) continue;
      if (const auto member = Container(document, parent).member(name)) {
        editor.replace(*member, value_);
      } else {
        editor.add_member(parent, name, value_);
      }
    }
    return true;
  }

  bool plan_new_member(Query& query, Editor& editor) const {
    const std::span<const Segment> path = path_.segments;
    if (!std::ranges::all_of(path, &Segment::is_singular)) throw Refusal("ERR wrong static path");
    const Selector& last = path.back().selectors.front();
    if (last.type == Selector::Type::index) throw Refusal("ERR array index out of range");
    const Nodes parents = query.select(path.first(path.size() - 1));
    if (parents.empty() || parents.front().kind() != Kind::object) return false;
    editor.add_member(parents.front(), last.name, value_);
    return true;
  }

  static constexpr size_t kPatchBytesPerStep = 8;

  Value value_;
  Path path_;
  Mode mode_;
};

void assign(CommandContext& context, Assignment::Mode mode) {
  Document document = open_document(context);
  const bool is_set = Assignment(context.args[2], context.args[3], mode).apply(document);
  if (is_set) {
    context.reply.ok();
  } else {
    context.reply.null();
  }
}

// FPHA lets Redis store arrays of numbers with less precision. Here they keep all of it.
void json_set_command(CommandContext& context) {
  using Mode = Assignment::Mode;
  constexpr std::string_view kPrecisions[] = {"BF16", "FP16", "FP32", "FP64"};
  const Args args = context.args;
  if (args.size() == 5 && args[4] == kPropagatedByValkey)
    return assign(context, Mode::as_in_valkey);
  Mode mode = Mode::always;
  for (size_t at = 4; at < args.size(); ++at) {
    const auto is = [&](std::string_view name) { return same_name(args[at], name); };
    if (mode == Mode::always && (is("NX") || is("XX"))) {
      mode = is("NX") ? Mode::if_absent : Mode::if_present;
      continue;
    }
    if (!is("FPHA")) return context.reply.error(kSyntaxError);
    if (++at == args.size()) return reply_wrong_arity(context);
    if (std::ranges::none_of(kPrecisions, is)) return context.reply.error("ERR invalid FPHA type");
  }
  assign(context, mode);
}

void json_merge_command(CommandContext& context) {
  if (context.args.size() != 4) return context.reply.error(kSyntaxError);
  assign(context, Assignment::Mode::merge);
}

// Returns false if an earlier assignment of the same command has made this one impossible.
bool apply_if_possible(const Assignment& assignment, Document document) {
  try {
    return assignment.apply(document);
  } catch (const Refusal&) {
    return false;
  }
}

// As in Redis, all assignments are checked against the documents as they were before the command.
// The owner of a remote key gets all of its assignments at once, so its checks agree.
void json_mset_command(CommandContext& context) {
  constexpr size_t kInnerPathsMax = 25'000;
  if (context.args.size() % 3 != 1) return reply_wrong_arity(context);
  size_t inner_paths = 0;
  for (size_t at = 2; at < context.args.size(); at += 3)
    inner_paths += context.args[at].size() > 1 ? 1 : 0;
  if (inner_paths > kInnerPathsMax && refuses_batch(context)) return;
  std::vector<std::pair<size_t, Assignment>> local;
  std::map<std::string_view, std::vector<std::string>> remote;
  bool sets_all = true;
  SharedBudget budget;
  for (size_t i = 0; i < context.keys.size(); ++i) {
    const Args triple = context.args.subspan(3 * i + 1, 3);
    Document document = open_document(context, i);
    Assignment assignment(triple[1], triple[2]);
    const bool is_possible = assignment.check(document);
    budget.charge(document);
    if (!is_possible) {
      sets_all = false;
    } else if (context.is_away(i)) {
      std::vector<std::string>& request =
          remote.try_emplace(triple[0], 1, "json.mset").first->second;
      for (const std::string_view word : triple) request.emplace_back(word);
    } else {
      local.emplace_back(i, std::move(assignment));
    }
  }
  for (const auto& [i, assignment] : local)
    apply_if_possible(assignment, open_document(context, i));
  for (auto& [key, request] : remote) context.then(std::move(request));
  if (sets_all) {
    context.reply.ok();
  } else {
    context.reply.null();
  }
}

// ---- JSON.DEL and JSON.CLEAR

// As in Redis 8, a document that is left empty is deleted.
void json_del_command(CommandContext& context) {
  Call call(context);
  if (!call.has_key()) return context.reply.integer(0);
  for (const Node& node : call.matches()) {
    if (node.depth == 0) {
      call.document().clear();
      return context.reply.integer(1);
    }
    call.editor().remove(node);
  }
  const size_t removed = call.editor().commit();
  context.reply.integer(static_cast<int64_t>(removed));
  if (removed == 0 || context.args.back() == kKeepsEmptyDocument) return;
  Document document = open_document(context);
  const auto root = document.root();
  if (root && Container(document, *root).size() == 0) document.clear();
}

void json_clear_command(CommandContext& context) {
  const bool is_of_valkey = context.args.size() == 4 && context.args[3] == kPropagatedByValkey;
  if (context.args.size() > 3 && !is_of_valkey) return reply_wrong_arity(context);
  Call call(context);
  for (const Node& node : call.matches()) {
    if (is_container(node.text) && Container(call.document(), node).size() != 0) {
      call.editor().replace(node, {node.kind() == Kind::array ? "[]" : "{}"});
    } else if (node.kind() == Kind::number && as_double(call.document().number(node)) != 0) {
      call.editor().replace(node, {"0"});
    } else if (is_of_valkey && node.kind() == Kind::boolean) {
      call.editor().replace(node, {"false"});
    } else if (is_of_valkey && node.kind() == Kind::string) {
      call.editor().replace(node, {R"("")"});
    }
  }
  context.reply.integer(static_cast<int64_t>(call.editor().commit()));
}

// ---- the table's entries

constexpr KeySpec kKeysOfTriples[] = {
    {.flags = key_flag::kRw | key_flag::kAccess | key_flag::kUpdate,
     .last_key = -1,
     .key_step = 3}};

constexpr CommandSpec kJsonSetCommands[] = {
    CommandSpec("json.clear", -2, kWrite, kKeyDeletedFrom, &handler<json_clear_command>,
                "key path?", "2.0.0", kOverPath,
                "Empties JSON arrays and objects, and sets numbers to 0."),
    CommandSpec("json.del", -2, kWrite, kKeyDeletedFrom, &handler<json_del_command>, "key path?",
                "1.0.0", kOverPath,
                "Erases the selected JSON values, or the whole key if the path is the root."),
    CommandSpec("json.forget", -2, kWrite, kKeyDeletedFrom, &handler<json_del_command>, "key path?",
                "1.0.0", kOverPath, "Acts as JSON.DEL under another name."),
    CommandSpec("json.merge", -4, kWrite | kDenyOom, kKeyModified, &handler<json_merge_command>,
                "key path value", "2.6.0", kOverValues,
                "Applies a merge patch (RFC 7396) to JSON values."),
    CommandSpec("json.mset", -4, kWrite | kDenyOom, kKeysOfTriples, &handler<json_mset_command>,
                "triplet(key path value)*", "2.6.0", kOverValues,
                "Writes to paths in several JSON documents atomically."),
    CommandSpec("json.set", -4, kWrite | kDenyOom, kKeyModified, &handler<json_set_command>,
                "key path value condition<NX|XX>? FPHA=precision<BF16|FP16|FP32|FP64>?", "1.0.0",
                kOverValues, "Writes a whole JSON document, or the parts that a path selects."),
};

}  // namespace

ConstList<CommandSpec> assignment_commands() { return kJsonSetCommands; }

}  // namespace quorate::redis::json
