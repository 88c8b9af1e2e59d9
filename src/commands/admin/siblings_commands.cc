// DYN.GET, DYN.PUT, DYN.DEL and DYN.SIBLINGS: the get and put interface of the Dynamo paper, which
// exposes concurrent versions and their causal contexts. See docs/internals/merging.md and
// docs/internals/cluster.md.
#include <algorithm>
#include <fmt/format.h>
#include <string>
#include <vector>

#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"
#include "quorate/engine/shard_env.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/object/baseline.h"
#include "quorate/object/string_object.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/storage/value/stored_object.h"

#include "commands/generic/dyn_options.h"

namespace quorate::redis {
namespace {

using coordinator::KeyRef;
using object::CausalContext;
using object::Object;
using object::Version;

constexpr size_t kContextArgument = 2;

std::string token_of(CommandContext& context, const CausalContext& seen) {
  return context.env.context_seal().seal(object::NamedContext::of(seen, context.space.actors()),
                                         {context.keys[0].location(), context.keys[0].name});
}

// Decodes the context token. Dots of actors that this node does not know are dropped, because they
// cover no version that it stores. Returns nothing after writing an error reply.
std::optional<CausalContext> context_argument(CommandContext& context) {
  const auto given = context.env.context_seal().open(
      context.args[kContextArgument], {context.keys[0].location(), context.keys[0].name});
  if (given) return given->known_to(context.space.actors());
  return refuse(context, "ERR " + given.error().message);
}

bool is_due(uint64_t expiry_ms, uint64_t now_ms) { return expiry_ms != 0 && expiry_ms <= now_ms; }

// Adds the expired versions to the context. Clients never see them, so any write supersedes them.
CausalContext with_expired(CausalContext seen, const Object& object, uint64_t now_ms) {
  for (const object::Element& element : object.elements) {
    for (const Version& version : element.versions) {
      if (is_due(version.expiry_ms, now_ms)) seen.add(version.dot);
    }
  }
  return seen;
}

// Under last-write-wins only the newest value counts, whatever the client has seen.
bool last_write_wins(const CommandContext& context) {
  const auto& policies = context.env.cluster().view().conflict_policies();
  return policies.last_wins(context.keys[0].name);
}

// Returns the context of the versions that a write with the given context supersedes.
CausalContext superseded(CommandContext& context, const KeyRef& key, CausalContext given) {
  if (last_write_wins(context)) given.join(context.space.seen(key));
  return given;
}

std::vector<object::SiblingValue> values_of(CommandContext& context, const Object& object) {
  auto values = object::read_siblings(object, context.space.actors());
  std::erase_if(values,
                [&](const auto& value) { return is_due(value.expiry_ms, context.now_ms()); });
  if (values.size() > 1 && last_write_wins(context)) values.resize(1);
  return values;
}

// Writes an error reply and returns true if the key would exceed the limit on the number or the
// size of its siblings. `left` has the versions that the new value does not supersede.
bool refuses_sibling(CommandContext& context, const Object& object, const Object& left,
                     std::string_view value) {
  const EngineSettings& settings = context.env.settings();
  const size_t before = object::count_values(object);
  const size_t after = object::count_values(left) + 1;
  if (after > settings.siblings_max && after > before) {
    context.reply.error(
        fmt::format("ERR the key has {} siblings already, siblings-max is {}: read it with DYN.GET "
                    "and write the merged value with that context",
                    before, settings.siblings_max));
    return true;
  }
  size_t bytes = value.size();
  for (const object::Element& element : left.elements) {
    for (const Version& version : element.versions) bytes += version.payload.size();
  }
  if (after == 1 || bytes <= static_cast<uint64_t>(settings.bulk_bytes_max)) return false;
  context.reply.error("ERR siblings exceed maximum allowed size (proto-max-bulk-len)");
  return true;
}

std::string text_of(const Version& version) {
  if (version.kind != object::Kind::counter) return std::string(version.payload.view());
  return object::total_of(version).value_or(object::ActorTotal{}).sum().text();
}

void reply_version(CommandContext& context, const Version& version) {
  const object::Actor& actor = *context.space.actors().actor(version.dot.actor);
  ReplyWriter& reply = context.reply;
  reply.map(7);
  write_text(reply, "value", text_of(version));
  write_text(reply, "kind", version.kind == object::Kind::counter ? "increments" : "value");
  write_text(reply, "node", object::node_id_text(actor.node));
  write_number(reply, "epoch", actor.epoch);
  write_number(reply, "n", version.dot.n);
  write_number(reply, "time-ms", object::hlc_ms(version.hlc));
  write_number(reply, "expiry-ms",
               version.expiry_ms == 0 ? -1 : static_cast<int64_t>(version.expiry_ms));
}

void dyn_get_command(CommandContext& context) {
  const auto options = parse_dyn_options(context.args, 2, DynOptions::kRead);
  if (!options) return context.reply.error(kSyntaxError);
  if (options->read_argument != 0 && !quorum_argument(context, options->read_argument)) return;
  const auto key = read_string(context, 0);
  if (!key) return;
  const Object object = context.space.object(*key);
  const auto values = values_of(context, object);
  context.reply.array(2);
  context.reply.bulk(token_of(context, context.space.seen(*key)));
  context.reply.array(values.size());
  for (const object::SiblingValue& value : values) context.reply.bulk(value.bytes.view());
}

void dyn_put_command(CommandContext& context) {
  constexpr size_t kValueArgument = 3;
  const auto options =
      parse_dyn_options(context.args, kValueArgument + 1, DynOptions::kWrite | DynOptions::kExpiry);
  if (!options) return context.reply.error(kSyntaxError);
  if (options->write_argument != 0 && !quorum_argument(context, options->write_argument)) return;
  uint64_t expiry_ms = 0;
  if (options->time_argument != 0) {
    const auto moment =
        positive_expiry_argument(context, options->time_argument, options->time_form);
    if (!moment) return;
    expiry_ms = *moment;
  }
  const auto given = context_argument(context);
  if (!given) return;
  auto string = open_string(context, 0);
  if (!string) return;
  KeyRef& key = *string;
  const Object object = context.space.object(key);
  CausalContext seen = with_expired(superseded(context, key, *given), object, context.now_ms());
  // The key has expired but has not been removed yet.
  if (!key.exists && storage::is_visible(key.entry)) seen.join(context.space.seen(key));
  const Object left = object::uncovered_part(object, seen);
  const std::string_view value = context.args[kValueArgument];
  EngineStatistics& statistics = context.env.statistics();
  if (refuses_sibling(context, object, left, value)) {
    ++statistics.siblings_refused;
    return;
  }
  if (object::count_values(left) != 0) ++statistics.siblings_made;
  context.space.put_beside(key, value, expiry_ms, seen);
  // In the new context, the new dot represents all versions that it has superseded. Dots that this
  // node has not seen were not superseded here and stay, since other replicas may have them.
  CausalContext after = given->without(context.space.store().clocks().clock(key.key.slot));
  after.add(key.entry->dot());
  context.reply.bulk(token_of(context, after));
}

void dyn_del_command(CommandContext& context) {
  const auto options = parse_dyn_options(context.args, kContextArgument + 1, DynOptions::kWrite);
  if (!options) return context.reply.error(kSyntaxError);
  if (options->write_argument != 0 && !quorum_argument(context, options->write_argument)) return;
  const auto given = context_argument(context);
  if (!given) return;
  auto key = open_string(context, 0);
  if (!key) return;
  const size_t before = values_of(context, context.space.object(*key)).size();
  context.space.remove_seen(*key, superseded(context, *key, *given));
  const size_t after = values_of(context, context.space.object(*key)).size();
  context.reply.integer(static_cast<int64_t>(before - std::min(before, after)));
}

void dyn_siblings_command(CommandContext& context) {
  const auto key = read_string(context, 0);
  if (!key) return;
  const Object object = context.space.object(*key);
  std::vector<const Version*> versions;
  for (const object::Element& element : object.elements) {
    for (const Version& version : element.versions) {
      if (version.kind != object::Kind::reset) versions.push_back(&version);
    }
  }
  std::ranges::sort(versions, [&](const Version* a, const Version* b) {
    return object::is_newer(*a, *b, context.space.actors());
  });
  if (last_write_wins(context)) {
    bool newest = true;
    std::erase_if(versions, [&](const Version* version) {
      return version->kind != object::Kind::counter && !std::exchange(newest, false);
    });
  }
  context.reply.array(versions.size());
  for (const Version* const version : versions) reply_version(context, *version);
}

// ---- the table's entries

constexpr KeySpec kKeyRemoved[] = {{.flags = key_flag::kRm | key_flag::kDelete}};

constexpr size_t kOptionsOfGet = 2, kOptionsOfDel = 3, kOptionsOfPut = 4;

coordinator::QuorumChoice quorums_of_get(Args args) {
  return quorums_of_call(args, kOptionsOfGet, DynOptions::kRead);
}

coordinator::QuorumChoice quorums_of_del(Args args) {
  return quorums_of_call(args, kOptionsOfDel, DynOptions::kWrite);
}

coordinator::QuorumChoice quorums_of_put(Args args) {
  return quorums_of_call(args, kOptionsOfPut, DynOptions::kWrite | DynOptions::kExpiry);
}

constexpr CommandSpec kSiblingsCommands[] = {
    CommandSpec("dyn.del", -3, kWrite, kKeyRemoved, &dyn_del_command,
                "key context W=write-quorum:integer?", "0.1.0", "O(N) for N siblings",
                "Removes the siblings that a causal context covers, and returns their number.",
                {.categories = acl_category::kString, .quorums = &quorums_of_del}),
    CommandSpec("dyn.get", -2, kReadonly, kKeyRead, &dyn_get_command, "key R=read-quorum:integer?",
                "0.1.0", "O(N) for N siblings",
                "Returns all siblings of a key and their causal context.",
                {.categories = acl_category::kString, .quorums = &quorums_of_get}),
    CommandSpec("dyn.put", -4, kWrite | kDenyOom, kKeyInserted, &dyn_put_command,
                "key context value W=write-quorum:integer? "
                "expiration<EX=seconds:integer|PX=milliseconds:integer>?",
                "0.1.0", "O(N) for N siblings",
                "Replaces the values that a causal context covers; others remain as siblings.",
                {.categories = acl_category::kString, .quorums = &quorums_of_put}),
    CommandSpec("dyn.siblings", 2, kReadonly, kKeyRead, &dyn_siblings_command, "key", "0.1.0",
                "O(N) for N siblings", "Describes every version of a key: who wrote it and when.",
                {.categories = acl_category::kString}),
};

}  // namespace

void register_siblings_commands(CommandTable& table) {
  table.add(command_group::kDynamo, 0, kSiblingsCommands);
}

}  // namespace quorate::redis
