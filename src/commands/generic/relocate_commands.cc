// DYN.RELOCATE has the steps with which a colocation rule moves a key. The request says in which
// slot the key is. Every reply is a string, which is empty for an absent key. Elements are stored
// without validation, so clients may call it only where they may call DEBUG.
//
//   size          returns about how many bytes the value has
//   read from     returns the part that begins at this element
//   replace part  replaces the key with its first part; an empty one removes it
//   extend part   adds a later part
//   get, set text read and write the move record, which is a string
//
//   part = where the next one begins, sized; expiry varint; siblings; elements (remote_keys.h)
//   siblings = count, (expiry varint, value sized) …, from the oldest to the newest
#include <ranges>
#include <string>
#include <string_view>

#include "quorate/engine/remote_keys.h"
#include "quorate/engine/shard_env.h"
#include "quorate/object/string_object.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"

namespace quorate::redis {
namespace {

constexpr size_t kRelocatedPartBytes = size_t{128} << 10;

size_t value_bytes(const coordinator::KeySpace& space, const coordinator::KeyRef& key) {
  const storage::Collection* const elements = key.entry->collection();
  return key.key.name.size() +
         (elements != nullptr ? elements->full_bytes() : space.state(key).payload.size());
}

void write_siblings(const coordinator::KeySpace& space, const coordinator::KeyRef& key,
                    object::ByteWriter& out) {
  const object::Object versions =
      key.entry->form() == storage::Form::encoded ? space.object(key) : object::Object();
  const auto siblings = object::read_siblings(versions, space.actors());
  if (siblings.size() <= 1) {
    std::string scratch;
    out.varint(1);
    out.varint(key.expiry_ms());
    return out.sized(space.text(key, scratch));
  }
  out.varint(siblings.size());
  for (const object::SiblingValue& sibling : siblings | std::views::reverse) {
    out.varint(&sibling == siblings.data() ? key.expiry_ms() : sibling.expiry_ms);
    out.sized(sibling.bytes.view());
  }
}

std::string read_relocated_part(coordinator::KeySpace& space, const coordinator::KeyRef& key,
                                std::string_view from) {
  const bool is_string = key.type() == storage::ElementType::string;
  std::string part, listed;
  object::ByteWriter out(part);
  out.sized(is_string
                ? ""
                : list_elements(space, space.elements(key), from, kRelocatedPartBytes, listed));
  out.varint(key.expiry_ms());
  if (is_string) {
    write_siblings(space, key, out);
  } else {
    out.varint(0);
    out.raw(listed);
  }
  return part;
}

// The old copy may expire between two parts.
void write_relocated_part(coordinator::KeySpace& space, coordinator::KeyRef& key,
                          std::string_view part, bool replaces) {
  const auto is_due = [&](uint64_t time_ms) { return time_ms != 0 && time_ms <= space.due_ms(); };
  object::ByteReader in(part);
  in.sized();
  const uint64_t expiry_ms = in.varint(), siblings = in.count(2);
  const bool is_gone = !in.ok() || is_due(expiry_ms);
  if (key.exists && (replaces || is_gone)) space.remove(key);
  if (is_gone) return;
  if (siblings == 0) return add_listed_elements(space, in.raw(in.remaining()), expiry_ms, key);
  for (uint64_t left = siblings; left > 0; --left) {
    const uint64_t own_expiry_ms = in.varint();
    const std::string_view value = in.sized();
    if (is_due(own_expiry_ms)) continue;
    if (key.exists) {
      space.put_beside(key, value, own_expiry_ms, {});
    } else {
      space.put(key, value, own_expiry_ms);
    }
  }
}

// A transaction of an earlier change could undo what the present one has moved.
void dyn_relocate_command(CommandContext& context) {
  const std::string_view change = context.args[2], step = context.args[3], value = context.args[4];
  if (change != std::to_string(context.env.placement().state().change)) {
    return context.reply.error(error_text(keys_are_moving().error()));
  }
  coordinator::KeyRef key = context.space.open(context.keys[0], coordinator::KeySpace::Touch::no);
  std::string result;
  if (step == "replace" || step == "extend") {
    write_relocated_part(context.space, key, value, step == "replace");
  } else if (step == "set") {
    context.space.put(key, value, 0);
  } else if (key.exists && step == "get" && key.type() == storage::ElementType::string) {
    return context.reply.bulk(context.space.text(key, result));
  } else if (key.exists && step == "read") {
    result = read_relocated_part(context.space, key, value);
  } else if (key.exists) {
    result = std::to_string(value_bytes(context.space, key));
  }
  context.reply.bulk(result);
}

// ---- the table's entries

constexpr CommandSpec kRelocateCommands[] = {
    CommandSpec("dyn.relocate", 5,
                command_flag::kWrite | command_flag::kNoScript | command_flag::kSkipSlowlog |
                    command_flag::kInternal | command_flag::kProtected,
                kKeyUpdated, &dyn_relocate_command, "key change:integer step value", "0.14.0",
                "O(N) for N bytes", "Reads or writes a part of a key that a colocation rule moves.",
                {.doc_flags = doc_flag::kSyscmd}),
};

}  // namespace

void register_relocate_commands(CommandTable& table) {
  table.add(command_group::kDynamo, acl_category::kKeyspace, kRelocateCommands);
}

}  // namespace quorate::redis
