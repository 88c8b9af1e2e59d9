// CLIENT TRACKING and the other subcommands for client-side caching. Source: Redis 7.2 networking.c
// and tracking.c.
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/listeners/tracking.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/session/session_table.h"

namespace quorate::redis {
namespace {

struct TrackingOptions {
  ClientTracking wanted;
  std::vector<std::string> prefixes;
};

// Returns nothing after writing an error reply.
std::optional<TrackingOptions> parse_tracking(CommandContext& context) {
  TrackingOptions options;
  ClientTracking& wanted = options.wanted;
  for (size_t i = 3; i < context.args.size(); ++i) {
    const std::string_view word = context.args[i];
    const bool more = i + 1 < context.args.size();
    if (same_name(word, "REDIRECT") && more) {
      if (wanted.redirect.client != 0) {
        return refuse(context, "ERR A client can only redirect to a single other client");
      }
      const auto id = integer_argument(context, ++i);
      if (!id) return std::nullopt;
      wanted.redirect.client = static_cast<uint64_t>(*id);
    } else if (same_name(word, "PREFIX") && more) {
      options.prefixes.emplace_back(context.args[++i]);
    } else if (same_name(word, "BCAST")) {
      wanted.broadcast = true;
    } else if (same_name(word, "OPTIN")) {
      wanted.opt_in = true;
    } else if (same_name(word, "OPTOUT")) {
      wanted.opt_out = true;
    } else if (same_name(word, "NOLOOP")) {
      wanted.no_loop = true;
    } else {
      return refuse(context, kSyntaxError);
    }
  }
  return options;
}

// Returns the error if the options conflict with each other or with the client's current mode, and
// otherwise an empty text.
std::string_view conflict(const TrackingOptions& options, const ClientTracking* now) {
  const ClientTracking& wanted = options.wanted;
  if (!wanted.broadcast && !options.prefixes.empty()) {
    return "ERR PREFIX option requires BCAST mode to be enabled";
  }
  if (now != nullptr && now->broadcast != wanted.broadcast) {
    return "ERR You can't switch BCAST mode on/off before disabling tracking for this client, and "
           "then re-enabling it with a different mode.";
  }
  if (wanted.broadcast && (wanted.opt_in || wanted.opt_out)) {
    return "ERR OPTIN and OPTOUT are not compatible with BCAST";
  }
  if (wanted.opt_in && wanted.opt_out) {
    return "ERR You can't specify both OPTIN mode and OPTOUT mode";
  }
  if (now != nullptr && ((wanted.opt_in && now->opt_out) || (wanted.opt_out && now->opt_in))) {
    return "ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and "
           "then re-enabling it with a different mode.";
  }
  return {};
}

bool overlap(std::string_view one, std::string_view other) {
  return one.starts_with(other) || other.starts_with(one);
}

// Returns the error for the first two prefixes that overlap, or an empty text.
std::string overlap_error(const std::vector<std::string>& prefixes, const ClientTracking* now) {
  const auto text = [](std::string_view prefix, std::string_view which, std::string_view other) {
    return "ERR Prefix '" + std::string(prefix) + "' overlaps with " + std::string(which) +
           " prefix '" + std::string(other) + "'. Prefixes for a single client must not overlap.";
  };
  for (size_t i = 0; i < prefixes.size(); ++i) {
    for (const std::string& other : now == nullptr ? decltype(now->prefixes)() : now->prefixes) {
      if (overlap(prefixes[i], other)) return text(prefixes[i], "an existing", other);
    }
    for (size_t j = i + 1; j < prefixes.size(); ++j) {
      if (overlap(prefixes[i], prefixes[j])) {
        return text(prefixes[i], "another provided", prefixes[j]);
      }
    }
  }
  return {};
}

void start_tracking(ShardEngine& engine, uint64_t id, ClientTracking wanted,
                    const std::shared_ptr<Finish>& finish) {
  const auto session = engine.sessions().find(id);
  if (session == nullptr) return;  // It has disconnected meanwhile.
  engine.tracking().start(session->client(), std::move(wanted),
                          [finish] { (*finish)([](ReplyWriter& reply) { reply.ok(); }); });
}

// Finds the client that receives the invalidations, and then starts tracking.
void start_redirected(CommandContext& context, ClientTracking wanted) {
  const uint64_t target = wanted.redirect.client;
  context.env.clients().pin(context.client->id);
  engine_of(context).redirect_targets().find(
      target, [&engine = engine_of(context), id = context.client->id, wanted = std::move(wanted),
               finish = std::make_shared<Finish>(context.defer())](const auto& found) mutable {
        if (!found) {
          return (*finish)([](ReplyWriter& reply) {
            reply.error("ERR The client ID you want redirect to does not exist");
          });
        }
        wanted.redirect = *found;
        start_tracking(engine, id, wanted, finish);
      });
}

void client_tracking_command(CommandContext& context) {
  auto options = parse_tracking(context);
  if (!options) return;
  ClientState& client = *context.client;
  if (same_name(context.args[2], "OFF")) {
    engine_of(context).tracking().stop(client);
    return context.reply.ok();
  }
  if (!same_name(context.args[2], "ON")) return context.reply.error(kSyntaxError);
  const ClientTracking* const now = client.tracking.get();
  if (const std::string_view why = conflict(*options, now); !why.empty()) {
    return context.reply.error(why);
  }
  ClientTracking& wanted = options->wanted;
  if (wanted.broadcast) {
    const std::string error = overlap_error(options->prefixes, now);
    if (!error.empty()) return context.reply.error(error);
    if (now != nullptr) wanted.prefixes = now->prefixes;
    wanted.prefixes.insert(options->prefixes.begin(), options->prefixes.end());
    if (options->prefixes.empty()) wanted.prefixes.emplace();
  }
  if (wanted.redirect.client != 0) return start_redirected(context, std::move(wanted));
  start_tracking(engine_of(context), client.id, std::move(wanted),
                 std::make_shared<Finish>(context.defer()));
}

void client_caching_command(CommandContext& context) {
  ClientTracking* const tracking = context.client->tracking.get();
  if (tracking == nullptr) {
    return context.reply.error(
        "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or "
        "OPTOUT mode enabled");
  }
  const bool yes = same_name(context.args[2], "YES");
  if (!yes && !same_name(context.args[2], "NO")) return context.reply.error(kSyntaxError);
  if (yes && !tracking->opt_in) {
    return context.reply.error(
        "ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.");
  }
  if (!yes && !tracking->opt_out) {
    return context.reply.error(
        "ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.");
  }
  tracking->caching = true;
  context.reply.ok();
}

void client_getredir_command(CommandContext& context) {
  context.reply.integer(redirect_of(*context.client));
}

void client_trackinginfo_command(CommandContext& context) {
  const ClientTracking off;
  const bool on = context.client->tracking != nullptr;
  const ClientTracking& tracking = on ? *context.client->tracking : off;
  std::vector<std::string_view> flags{on ? "on" : "off"};
  if (tracking.broadcast) flags.emplace_back("bcast");
  if (tracking.opt_in) flags.emplace_back("optin");
  if (tracking.opt_in && tracking.caching) flags.emplace_back("caching-yes");
  if (tracking.opt_out) flags.emplace_back("optout");
  if (tracking.opt_out && tracking.caching) flags.emplace_back("caching-no");
  if (tracking.no_loop) flags.emplace_back("noloop");
  if (tracking.broken) flags.emplace_back("broken_redirect");
  ReplyWriter& reply = context.reply;
  reply.map(3);
  reply.bulk("flags");
  reply.set(flags.size());
  for (const std::string_view flag : flags) reply.bulk(flag);
  write_number(reply, "redirect", redirect_of(*context.client));
  reply.bulk("prefixes");
  write_text_array(reply, tracking.prefixes);
}

// ---- the table's entries

constexpr CommandSpec kTrackingSubcommands[] = {
    CommandSpec("caching", 3, kNoScript | kLoading | kStale | kConstantTime, {},
                &client_caching_command, "mode<YES|NO>", "6.0.0", "O(1)",
                "Opts the next command in to or out of key tracking."),
    CommandSpec("getredir", 2, kNoScript | kLoading | kStale | kConstantTime, {},
                &client_getredir_command, "", "6.0.0", "O(1)",
                "Tells which client receives this connection's invalidation messages."),
    CommandSpec("tracking", -3, kNoScript | kLoading | kStale | kConstantTime, {},
                &client_tracking_command,
                "status<ON|OFF> REDIRECT=client-id:integer? PREFIX=prefix?*+ BCAST? OPTIN? OPTOUT? "
                "NOLOOP?",
                "6.0.0", "O(1), plus the comparison of any prefixes",
                "Turns invalidation messages for a client-side cache on or off."),
    CommandSpec("trackinginfo", 2, kNoScript | kLoading | kStale | kConstantTime, {},
                &client_trackinginfo_command, "", "6.2.0", "O(1)",
                "Reports this connection's tracking mode, redirection and prefixes."),
};

}  // namespace

void register_tracking_commands(CommandTable& table) {
  table.add_to("client", acl_category::kConnection, kTrackingSubcommands);
}

}  // namespace quorate::redis
