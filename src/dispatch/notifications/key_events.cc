#include "quorate/dispatch/notifications/key_events.h"

#include <algorithm>
#include <array>
#include <fmt/format.h>
#include <map>
#include <utility>

#include "quorate/dispatch/listeners/subscriptions.h"
#include "quorate/dispatch/messages/turn_effects.h"
#include "quorate/engine/shard_env.h"
#include "quorate/protocol/table/command_table.h"

#include "dispatch/notifications/field_changes.h"

namespace quorate::redis {
namespace {

constexpr std::string_view kAllClasses = "g$lshzxetda";

struct EventName {
  std::string_view command, event;
  std::string_view second_event = {};  // the event for the second key, if it differs
};

constexpr std::string_view kNewConsumer = "xgroup-createconsumer";

// The commands whose event name differs from the command name.
constexpr auto kEventNames = std::to_array<EventName>({
    {"bitfield", "setbit"},
    {"bitop", "set"},
    {"blmove", "lmove"},
    {"blmovem", "lmove"},
    {"blmpop", "lmpop"},
    {"blpop", "lpop"},
    {"brpop", "rpop"},
    {"brpoplpush", "rpop", "lpush"},
    {"bzmpop", "zmpop"},
    {"bzpopmax", "zpopmax"},
    {"bzpopmin", "zpopmin"},
    {"copy", "copy_to", "copy_to"},
    {"decr", "incrby"},
    {"decrby", "incrby"},
    {"delex", "del"},
    {"delifeq", "del"},
    {"dyn.restore", "restore"},
    {"expireat", "expire"},
    {"geoadd", "zadd"},
    {"georadius", "georadiusstore"},
    {"georadiusbymember", "georadiusstore"},
    {"getdel", "del"},
    {"getex", "expire"},
    {"getset", "set"},
    {"hexpireat", "hexpire"},
    {"hgetdel", "hdel"},
    {"hmset", "hset"},
    {"hpexpire", "hexpire"},
    {"hpexpireat", "hexpire"},
    {"hsetex", "hset"},
    {"hsetnx", "hset"},
    {"incr", "incrby"},
    {"json.forget", "json.del"},
    {"lmovem", "lmove"},
    {"lpushx", "lpush"},
    {"move", "move_from", "move_to"},
    {"mset", "set"},
    {"msetex", "set"},
    {"msetnx", "set"},
    {"pexpire", "expire"},
    {"pexpireat", "expire"},
    {"pfmerge", "pfadd"},
    {"psetex", "set"},
    {"rename", "rename_from", "rename_to"},
    {"renamenx", "rename_from", "rename_to"},
    {"rpoplpush", "rpop", "lpush"},
    {"rpushx", "rpush"},
    {"setex", "set"},
    {"setnx", "set"},
    {"smove", "srem", "sadd"},
    {"sort", "sortstore"},
    {"unlink", "del"},
    {"xackdel", "xdel"},
    {"xautoclaim", kNewConsumer},
    {"xclaim", kNewConsumer},
    {"xdelex", "xdel"},
    {"xgroup|create", "xgroup-create"},
    {"xgroup|createconsumer", kNewConsumer},
    {"xgroup|delconsumer", "xgroup-delconsumer"},
    {"xgroup|destroy", "xgroup-destroy"},
    {"xgroup|setid", "xgroup-setid"},
    {"xreadgroup", kNewConsumer},
    {"zincrby", "zincr"},
});

// Returns the event for the LEFT or RIGHT argument of LMOVE or BLMOVE: a pop or a push.
std::string_view end_of(std::string_view word, bool pops) {
  const bool left = same_name(word, "LEFT");
  if (pops) return left ? "lpop" : "rpop";
  return left ? "lpush" : "rpush";
}

Args after_keys(const CommandSpec& spec, Args args) {
  KeyIndexes keys;
  return keys_of(spec, args, keys) && !keys.empty() ? args.subspan(keys.back() + 1) : Args();
}

// Whether INCR is among the options that precede the first score of a ZADD.
bool has_incr_option(Args args) {
  for (const std::string_view word : args.subspan(2)) {
    const auto is = [word](std::string_view name) { return same_name(word, name); };
    if (!is("NX") && !is("XX") && !is("GT") && !is("LT") && !is("CH")) return is("INCR");
  }
  return false;
}

// Whether KEEPTTL is among the options that follow the last value of a SET or MSETEX.
bool has_keepttl_option(const CommandSpec& spec, Args args) {
  if (spec.arity > 0) return false;
  const Args rest = after_keys(spec, args);
  for (size_t at = 1; at < rest.size(); ++at) {
    if (same_name(rest[at], "KEEPTTL")) return true;
    if (same_name(rest[at].substr(0, 2), "IF")) ++at;  // IFEQ and its relatives have a value.
  }
  return false;
}

std::string_view event_of(const CommandSpec& spec, Args args, bool second) {
  if (spec.code == CommandCode::dyn_remove) return args[2];
  if (spec.code == CommandCode::zadd && has_incr_option(args)) return "zincr";
  if (spec.code == CommandCode::increx) {
    const auto is_float = [](std::string_view word) { return same_name(word, "BYFLOAT"); };
    return std::ranges::any_of(args.subspan(2), is_float) ? "incrbyfloat" : "incrby";
  }
  const auto* const known = std::ranges::find(kEventNames, spec.full_name, &EventName::command);
  const std::string_view event = known == kEventNames.end() ? spec.name : known->event;
  if (event == "lmove" && args.size() > 4) return end_of(args[second ? 4 : 3], !second);
  if (event == "lmpop" || event == "zmpop") {
    const Args rest = after_keys(spec, args);
    const std::string_view end = rest.empty() ? std::string_view() : rest[0];
    if (event == "lmpop") return end_of(end, true);
    return same_name(end, "MIN") ? "zpopmin" : "zpopmax";
  }
  return second && known != kEventNames.end() && !known->second_event.empty() ? known->second_event
                                                                              : event;
}

char class_of(const CommandSpec& spec) {
  return spec.type != nullptr ? spec.type->event_class : 'g';
}

bool is_of_any_type(std::string_view event) {
  return event == "del" || event == "expire" || event == "persist" || event == "ts.incrby" ||
         event == "ts.decrby" || event.starts_with("rename_") || event.starts_with("move_");
}

bool is_removal(std::string_view event) {
  return event == "del" || event == "rename_from" || event == "move_from";
}

// Returns the hash's fields that have expired. REQUIRES: the store is about to remove them.
std::vector<std::string> expired_fields(storage::ShardStore& store, const object::Key& key) {
  std::vector<std::string> fields;
  const storage::Entry* const entry = store.table().find(key);
  if (entry == nullptr || entry->collection() == nullptr) return fields;
  entry->collection()->visit([&](const storage::ElementView& element) {
    const bool is_due = element.state.expiry_ms != 0 && element.state.expiry_ms <= store.now_ms();
    if (is_due && !storage::Collection::is_expiry(element.id))
      fields.emplace_back(element.id.substr(1));
    return true;
  });
  return fields;
}

}  // namespace

void KeyEvents::apply(const std::string& classes) {
  const bool before = !classes_.empty();
  classes_ = classes;
  if (is_enabled('A')) classes_ += kAllClasses;
  const auto has_any = [this](const char* letters) {
    return classes_.find_first_of(letters) != std::string::npos;
  };
  if (!has_any("KESTIV")) classes_.clear();
  names_fields_ = is_enabled('h') && has_any("STIV");
  observes_commands_ = names_fields_ || has_any("nmoc");
  if (before == !classes_.empty()) return;
  coordinator::KeySpace& keys = env_.scheduler().keys();
  if (before) {
    keys.remove_listener(*this);
  } else {
    keys.add_listener(*this);
  }
}

void KeyEvents::run(CommandContext& context) {
  const CommandSpec& spec = context.spec;
  if (spec.code == CommandCode::dyn_relocate || context.is_continuation())
    return spec.handler(context);
  // A query over all keys gets no events: it names keys only to lock them, even on other shards.
  if (spec.gather != Gather::none && !context.keys.empty()) return spec.handler(context);
  const auto open = [&](const object::Key& key) {
    return context.space.open(key, coordinator::KeySpace::Touch::no);
  };
  std::vector<Changed> absent;
  std::map<std::pair<uint16_t, std::string_view>, storage::ElementType> types;
  for (size_t i = 0; i < context.keys.size(); ++i) {
    const object::Key& key = context.keys[i];
    if (context.is_away(i)) continue;
    if (const coordinator::KeyRef ref = open(key); !ref.exists) {
      absent.push_back({key, std::string(key.name)});
    } else if (spec.may_write()) {
      types[{key.db, key.name}] = ref.type();
    }
  }
  std::optional<FieldChanges> fields;
  if (names_fields_ && class_of(spec) == 'h' && spec.may_write()) fields.emplace(context);
  spec.handler(context);
  for (Changed& of : changed_) {
    if (const auto at = types.find({of.key.db, of.name}); at != types.end())
      of.previous_type = at->second;
    if (fields && of.fields.empty()) of.fields = fields->changed_fields();
  }
  // OBJECT and WATCH inspect a key without reading it, so they cause no key miss.
  const bool reads = spec.has(command_flag::kReadonly) && spec.container == nullptr &&
                     spec.code != CommandCode::dyn_version;
  for (Changed& of : absent) {
    of.key.name = of.name;
    if (reads) {
      notify(of, "keymiss", 'm');
    } else if (open(of.key).exists) {
      notify(of, "new", 'n');
    }
  }
}

void KeyEvents::changed(const object::Key& key) {
  // A command finishes one key before the next, so only the last entry can be a duplicate.
  const Changed* const last = changed_.empty() ? nullptr : &changed_.back();
  if (last != nullptr && last->key.db == key.db && last->name == key.name) return;
  changed_.push_back({key, std::string(key.name)});
  changed_.back().key.name = {};
}

void KeyEvents::notify(const CommandSpec& spec, Args args) {
  std::vector<Changed> changed = std::exchange(changed_, {});
  if (spec.code == CommandCode::dyn_relocate) return;
  if (spec.code == CommandCode::dyn_restore && !same_name(args[4], "LAST")) return;
  // RENAME and MOVE create the new key first, but the old key's event must come first.
  if (event_of(spec, args, true).ends_with("_to")) std::ranges::reverse(changed);
  for (const Changed& of : changed) {
    const uint16_t db = env_.databases().shown(of.key.db);
    const bool second = spec.second_database != nullptr
                            ? spec.second_database(args, db) == db
                            : spec.first_key == 1 && args.size() > 2 && of.name != args[1];
    const std::string_view event = of.event.empty() ? event_of(spec, args, second) : of.event;
    object::Key key = of.key;
    key.name = of.name;
    const auto now = env_.scheduler().keys().open(key, coordinator::KeySpace::Touch::no);
    const bool removed_by_expiry = !now.exists && event == "expire";
    const bool persists = now.exists && event == "expire" && now.expiry_ms() == 0;  // GETEX
    if (persists) {
      notify(of, "persist", 'g');
      continue;
    }
    const bool stored_nothing = !now.exists && event.ends_with("store");
    const bool is_copy = event.ends_with("_to") || event == "restore";
    if (!is_copy && (event == "set" || event.ends_with("store"))) notify_overwritten(of, now);
    if (!removed_by_expiry && !stored_nothing)
      notify(of, event, is_of_any_type(event) ? 'g' : class_of(spec));
    if (is_copy) notify_overwritten(of, now);
    if (!of.also.empty()) notify(of, of.also, is_of_any_type(of.also) ? 'g' : class_of(spec));
    if (!now.exists && !is_removal(event)) notify(of, "del", 'g');
    const bool sets_expiry = event == "set" && now.exists && now.expiry_ms() != 0;
    if (sets_expiry && !has_keepttl_option(spec, args)) notify(of, "expire", 'g');
  }
}

void KeyEvents::lost(const object::Key& key, storage::Loss loss) {
  using Loss = storage::Loss;
  const char event_class = loss == Loss::expired ? 'x' : loss == Loss::evicted ? 'e' : 'h';
  if (!is_enabled(event_class)) return;
  Changed of{key, std::string(key.name)};
  if (names_fields_ && loss == Loss::fields) of.fields = expired_fields(env_.store(), key);
  notify(of,
         loss == Loss::expired   ? "expired"
         : loss == Loss::evicted ? "evicted"
                                 : "hexpired",
         event_class);
  env_.loop().post([this] { subscriptions_.deliver(); });
}

void KeyEvents::notify(const Changed& of, std::string_view event, char event_class) {
  if (!is_enabled(event_class)) return;
  const std::string db = std::to_string(env_.databases().shown(of.key.db));
  if (is_enabled('K')) publish(of.key.slot, "__keyspace@" + db + "__:" + of.name, event);
  if (is_enabled('E'))
    publish(of.key.slot, "__keyevent@" + db + "__:" + std::string(event), of.name);
  if (event_class == 'h') notify_fields(of, event);
}

void KeyEvents::notify_overwritten(const Changed& of, const coordinator::KeyRef& now) {
  if (!of.previous_type || !now.exists) return;
  notify(of, "overwritten", 'o');
  if (now.type() != of.previous_type) notify(of, "type_changed", 'c');
}

void KeyEvents::notify_fields(const Changed& of, std::string_view event) {
  if (!names_fields_ || of.fields.empty()) return;
  const uint16_t db = env_.databases().shown(of.key.db);
  std::string list;
  for (const std::string& field : of.fields) list += fmt::format("{}:{},", field.size(), field);
  list.pop_back();
  if (is_enabled('S'))
    publish(of.key.slot, fmt::format("__subkeyspace@{}__:{}", db, of.name),
            fmt::format("{}|{}", event, list));
  if (is_enabled('T')) {
    publish(of.key.slot, fmt::format("__subkeyevent@{}__:{}", db, event),
            fmt::format("{}:{}|{}", of.name.size(), of.name, list));
  }
  if (is_enabled('I') && !of.name.contains('\n')) {
    for (const std::string& field : of.fields) {
      publish(of.key.slot, fmt::format("__subkeyspaceitem@{}__:{}\n{}", db, of.name, field), event);
    }
  }
  if (is_enabled('V'))
    publish(of.key.slot, fmt::format("__subkeyspaceevent@{}__:{}|{}", db, event, of.name), list);
}

void KeyEvents::publish(uint16_t slot, const std::string& channel, std::string_view message) {
  if (HeldMessages* const held = subscriptions_.held_messages()) {
    held->emplace_back(
        [this, slot, channel, text = std::string(message)] { publish(slot, channel, text); });
    return;
  }
  // With `cluster-enabled yes` events stay on this node, because clients subscribe on every node.
  using Kind = PubsubMessage::Kind;
  const Kind kind = env_.settings().redirects ? Kind::local_event : Kind::event;
  effects_.publish({kind, channel, message}, slot);
}

}  // namespace quorate::redis
