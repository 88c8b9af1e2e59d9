#include "quorate/dispatch/routing/request_checks.h"

#include <algorithm>
#include <string>

#include "quorate/acl/access_control.h"
#include "quorate/dispatch/listeners/subscriptions.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/shard_env.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/runtime/words.h"

namespace quorate::redis {
namespace {

constexpr size_t kShownBytesMax = 128;

// Shortens an argument for an error text. As in Redis, it also ends at its first zero byte.
std::string shown_part(std::string_view arg, size_t bytes_max) {
  return std::string(arg.substr(0, arg.find('\0')).substr(0, bytes_max));
}

// "ERR unknown command 'foo', with args beginning with: 'a' 'b' "
std::string unknown_command(Args args) {
  std::string text = "ERR unknown command '" + shown_part(args[0], kShownBytesMax) +
                     "', with args beginning with: ";
  std::string shown;
  for (size_t i = 1; i < args.size() && shown.size() < kShownBytesMax; ++i) {
    shown += "'" + shown_part(args[i], kShownBytesMax - shown.size()) + "' ";
  }
  return text + shown;
}

std::string unknown(const CommandTable& commands, Args args) {
  std::string_view name = args[0];
  const CommandSpec* container = commands.find_for_client(args.first(1), name);
  if (container == nullptr) return unknown_command(args);
  return "ERR unknown subcommand '" + shown_part(args[1], kShownBytesMax) + "'. Try " +
         runtime::upper_case(container->name) + " HELP.";
}

// Whether a RESP2 client in Pub/Sub mode is allowed to send the command. Such a client could not
// tell the replies to other commands from messages.
bool is_for_subscribers(const CommandSpec& spec) {
  return spec.changes_subscriptions() || spec.code == CommandCode::ping ||
         spec.code == CommandCode::quit || spec.code == CommandCode::reset;
}

bool is_local(const ClientState& client) {
  return client.peer_address.starts_with("127.") || client.peer_address.starts_with("[::1]") ||
         client.peer_address.starts_with("/");
}

// Whether the command is a PUBLISH on a node that has not connected to its cluster yet. It is
// refused, because the subscribers on other nodes would miss it.
bool publishes_too_early(ShardEnv& env, const CommandSpec& spec) {
  if (!spec.has(command_flag::kPubsub) || !spec.has(command_flag::kMayReplicate)) return false;
  const cluster::ClusterView& view = env.cluster().view();
  return env.availability().loading_locally() && !env.clustered() &&
         (!view.alone() || view.yet_to_join());
}

}  // namespace

bool is_http(Args args) { return same_name(args[0], "POST") || same_name(args[0], "Host:"); }

std::string owner_refusal(const Request& request, const ShardEnv& env) {
  const cluster::RegionSettings& region = env.settings().region;
  if (!request.spec->has(command_flag::kWrite) || request.by_internal_client) return {};
  if (env.availability().is_obsolete_region()) {
    return "READONLY no other region accepts the writes of this one, which must return empty: see "
           "DYN.REGIONS";
  }
  KeyReferences keys;
  if (region.owners.empty() || !find_keys(*request.spec, request.args, keys)) return {};
  // Read-only keys are not checked, unless the write declares all its keys read-only. XREADGROUP
  // does so in Redis, and changes them anyway.
  const bool changes_all = std::ranges::all_of(
      request.spec->keys, [](const KeySpec& of) { return (of.flags & key_flag::kRo) != 0; });
  for (const auto& [index, flags] : keys) {
    if ((flags & key_flag::kRo) != 0 && !changes_all) continue;
    const std::string_view owner = region.owner_of(request.args[index]);
    if (owner.empty() || owner == region.name) continue;
    return "NOTOWNER only region " + std::string(owner) + " may write this key";
  }
  return {};
}

bool check_request(const Request& request, const ClientState& client, ShardEnv& env,
                   AccessControl& access, ReplyWriter& reply) {
  const CommandSpec* spec = request.spec;
  const auto refuse = [&](const std::string& text) {
    env.statistics().count_error(text);
    if (spec != nullptr) ++env.statistics().rejected[spec->id];
    reply.error(text);
    return false;
  };
  if (spec == nullptr) return refuse(unknown(env.commands(), request.args));
  if (!spec->arity_fits(request.args.size())) {
    // A malformed EXEC always gets -EXECABORT. Within a transaction MultiExec adds that prefix, and
    // outside one it is added here.
    if (spec->code != CommandCode::exec || client.transaction != nullptr)
      return refuse(wrong_arity_text(*spec));
    return refuse(
        "EXECABORT Transaction discarded because of: wrong number of arguments for 'exec' command");
  }
  if (!client.authenticated && !spec->has(command_flag::kNoAuth)) {
    return refuse("NOAUTH Authentication required.");
  }
  if (client.restricted_as != 0) {
    const std::string denial = access.denial_of(client, request);
    if (!denial.empty()) return refuse(denial);
  }
  if (!env.availability().killer().empty() && !spec->has(command_flag::kAllowBusy)) {
    return refuse(busy_text(env.availability().killer()));
  }
  if (is_subscriber(client) && client.protocol == 2 && !is_for_subscribers(*spec)) {
    return refuse(
        "ERR Can't execute '" + std::string(spec->full_name) +
        "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this "
        "context");
  }
  const EngineSettings& settings = env.settings();
  if (spec->has(command_flag::kProtected) && !settings.debug_allowed &&
      !(settings.debug_allowed_local && is_local(client))) {
    return refuse(
        "ERR " + runtime::upper_case(spec->name) +
        " command not allowed. If the enable-debug-command option is set to \"local\", you "
        "can run it from a local connection, otherwise you need to set this option in the "
        "configuration file, and then restart the server.");
  }
  const std::string_view forbidden = env.role().refusal_of(*spec);
  if (!forbidden.empty() && !client.is_internal) return refuse(std::string(forbidden));
  if (publishes_too_early(env, *spec) ||
      env.availability().refuses_as_loading(*spec, client.id,
                                            client.is_internal && !client.sees_stored)) {
    if (env.cluster().view().load_interrupted()) {
      return refuse(
          "LOADING a load was interrupted and keys are missing: repeat it with DYN.LOAD, or keep "
          "the loaded keys with DYN.LOAD ACCEPT PARTIAL");
    }
    return refuse(env.availability().loading_locally()
                      ? "LOADING Redis is loading the dataset in memory"
                      : "LOADING this region is waiting for its first copy: see DYN.REGIONS");
  }
  if (env.availability().hides_unsynced_data() && (spec->uses_data() || spec->may_write())) {
    return refuse(misconf_text("the journal could not be synced, which appendfsync always needs"));
  }
  const std::string not_owner = owner_refusal(request, env);
  return not_owner.empty() || refuse(not_owner);
}

bool replies_anyway(const CommandSpec* spec, Replies replies) {
  return spec != nullptr &&
         (spec->code == CommandCode::client_reply || spec->changes_subscriptions() ||
          (spec->code == CommandCode::reset && replies == Replies::none));
}

runtime::Status load_keys_blocking(ShardEnv& env, const Request& request) {
  for (const object::Key& key : request.keys) {
    if (!env.store().shape().owns(key.slot)) continue;
    if (auto loaded = env.store().load_blocking(key); !loaded) return loaded;
  }
  return {};
}

bool is_independent_of_data(std::string_view reply) {
  return is_refusal_code(code_in_reply(reply));
}

// A large string counts only in a cluster, where it would delay the replication of other writes.
bool transfers_large_value(ShardEnv& env, const Request& request) {
  if (!request.spec->transfers_value) return false;
  const storage::Entry* const entry = env.store().find(request.keys[0]);
  if (entry == nullptr) return false;
  // Moving a collection to another key is about this many times faster than copying it.
  constexpr size_t kMovedFaster = 16;
  const bool moves = !env.clustered() && request.spec->has(command_flag::kConstantTime);
  const size_t bytes_max =
      env.store().settings().large_collection_bytes * (moves ? kMovedFaster : 1);
  const storage::Collection* const elements = entry->collection();
  const bool is_string =
      elements == nullptr || storage::type_of(entry->state()) == storage::ElementType::string;
  if (is_string) return env.clustered() && entry->memory_bytes() > bytes_max;
  return entry->memory_bytes() > bytes_max || elements->has_cold_segments();
}

}  // namespace quorate::redis
