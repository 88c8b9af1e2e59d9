// The Pub/Sub commands. Source: Redis 7.2 pubsub.c.
#include <array>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/listeners/subscriptions.h"
#include "quorate/dispatch/messages/outbox.h"
#include "quorate/dispatch/messages/turn_effects.h"
#include "quorate/dispatch/routing/gathered_reply.h"
#include "quorate/dispatch/routing/node_requests.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/glob.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/regions/shard_regions.h"

namespace quorate::redis {
namespace {

constexpr std::array<std::string_view, 10> kPubsubHelp{
    "CHANNELS [<pattern>]",
    "    List the channels that have subscribers, optionally filtered by a glob pattern.",
    "NUMPAT",
    "    Count the distinct patterns that have subscribers.",
    "NUMSUB [<channel> ...]",
    "    Tell how many clients have subscribed to each channel by name, and not by pattern.",
    "SHARDCHANNELS [<pattern>]",
    "    The same as CHANNELS, for shard channels.",
    "SHARDNUMSUB [<shardchannel> ...]",
    "    The same as NUMSUB, for shard channels.",
};

size_t count_of(const ClientState& client, Topic topic) {
  return client.topics == nullptr ? 0 : client.topics->count(topic);
}

void add_subscriptions(DispatchEnv& env, ClientState& client, Topic topic, std::string_view kind,
                       const std::vector<std::string>& names, ReplyWriter& reply) {
  for (const std::string& name : names) {
    env.subscriptions().add(client, topic, name);
    reply.push(3);
    reply.bulk(kind);
    reply.bulk(name);
    reply.integer(static_cast<int64_t>(count_of(client, topic)));
  }
}

// The connection may close, or its user may lose permissions, while it waits for the other nodes.
void subscribe(CommandContext& context, Topic topic) {
  const std::string_view kind = context.spec.name;
  DispatchEnv& env = engine_of(context);
  ClientState& client = *context.client;
  std::vector<std::string> names(context.args.begin() + 1, context.args.end());
  object::SlotSet slots = topic == Topic::pattern ? object::SlotSet::all() : object::SlotSet();
  for (const std::string& name : names) slots.add(object::key_slot(name));
  if (env.outbox().receives(slots)) {
    return add_subscriptions(env, client, topic, kind, names, context.reply);
  }
  auto complete = [&env, &client, topic, kind, id = client.id, user = client.user,
                   names = std::move(names), finish = context.defer()]() mutable {
    finish([&](ReplyWriter& reply) {
      if (env.clients().state_of(id) == nullptr) return;
      if (client.user != user && client.restricted_as != 0) return env.clients().close(id);
      add_subscriptions(env, client, topic, kind, names, reply);
    });
  };
  env.coroutines().start(env.outbox().request_messages(slots, std::move(complete)));
}

// Without names, it unsubscribes the client from everything of that topic.
void unsubscribe(CommandContext& context, Topic topic) {
  const std::string_view kind = context.spec.name;
  const ClientState& client = *context.client;
  std::vector<std::string> names(context.args.begin() + 1, context.args.end());
  if (names.empty() && client.topics != nullptr) {
    names.assign(client.topics->of(topic).begin(), client.topics->of(topic).end());
  }
  const auto send_reply = [&](const std::string* name) {
    context.reply.push(3);
    context.reply.bulk(kind);
    if (name != nullptr) {
      context.reply.bulk(*name);
    } else {
      context.reply.null();
    }
    context.reply.integer(static_cast<int64_t>(count_of(client, topic)));
  };
  for (const std::string& name : names) {
    engine_of(context).subscriptions().remove(*context.client, topic, name);
    send_reply(&name);
  }
  if (names.empty()) send_reply(nullptr);
}

void publish(CommandContext& context, Topic topic) {
  using Kind = PubsubMessage::Kind;
  ShardEngine& engine = engine_of(context);
  const Kind kind = topic == Topic::channel ? Kind::publish : Kind::spublish;
  const std::string_view channel = context.args[1], text = context.args[2];
  Subscriptions& subscriptions = engine.subscriptions();
  if (HeldMessages* const held = subscriptions.held_messages()) {
    held->emplace_back([&engine, kind, channel = std::string(channel), text = std::string(text)] {
      engine.effects().publish({kind, channel, text});
    });
  } else if (engine.clustered()) {
    engine.effects().publish({kind, channel, text});
  } else {
    if (engine.regions() != nullptr)
      engine.regions()->publish(kind == Kind::spublish, channel, text);
    return context.reply.integer(static_cast<int64_t>(subscriptions.publish(topic, channel, text)));
  }
  context.reply.integer(static_cast<int64_t>(subscriptions.receivers(topic, channel)));
}

// A cluster client adds up the subscribers that all nodes report. Without `cluster-enabled`, the
// single leader reports those of the whole cluster. So a replica reports none to such a client,
// which it recognizes by READONLY.
bool leaves_counting_to_master(const CommandContext& context) {
  const cluster::ClusterView& view = context.env.cluster().view();
  return acts_as_one_server(context.env) && view.has_one_leader() && !view.self_leads(0) &&
         context.client != nullptr && context.client->reads_replicas;
}

// Adds the names in another node's response, which is an array of bulk strings.
void add_names(std::string_view reply, std::set<std::string, std::less<>>& names) {
  while (const auto token = take_token(reply)) {
    if (token->type == '$') names.emplace(token->text);
  }
}

// Replies with the active channels of all nodes, or of this one if clients ask each node.
void reply_channels(CommandContext& context, Topic topic) {
  if (context.args.size() > 3) return reply_wrong_arity(context);
  std::set<std::string, std::less<>> names;
  engine_of(context).subscriptions().visit(topic, [&](std::string_view name) {
    if (context.args.size() < 3 || glob_match(context.args[2], name)) names.emplace(name);
  });
  if (context.slots != nullptr || !acts_as_one_server(engine_of(context))) {
    return write_text_array(context.reply, names);
  }
  run_on_other_nodes(engine_of(context), context.request())
      .then([names = std::move(names),
             finish = context.defer()](const NodeResponses& others) mutable {
        for (const NodeResponse& other : others) add_names(other.bytes(), names);
        finish([&](ReplyWriter& reply) { write_text_array(reply, names); });
      });
}

// Replies with the number of subscribers of each channel, on the same nodes as reply_channels(). A
// response to another node has only the numbers.
void reply_counts(CommandContext& context, Topic topic) {
  const Args names = context.args.subspan(2);
  std::vector<uint64_t> counts;
  for (const std::string_view name : names) {
    counts.push_back(engine_of(context).subscriptions().subscribers(topic, name));
  }
  if (context.slots != nullptr) {
    context.reply.array(counts.size());
    for (const uint64_t count : counts) context.reply.integer(static_cast<int64_t>(count));
    return;
  }
  const auto write = [](ReplyWriter& reply, const auto& channels, const auto& numbers) {
    reply.array(2 * numbers.size());
    for (size_t i = 0; i < numbers.size(); ++i) {
      reply.bulk(channels[i]);
      reply.integer(static_cast<int64_t>(numbers[i]));
    }
  };
  if (leaves_counting_to_master(context)) {
    return write(context.reply, names, std::vector<uint64_t>(names.size()));
  }
  if (!acts_as_one_server(engine_of(context))) return write(context.reply, names, counts);
  run_on_other_nodes(engine_of(context), context.request())
      .then([channels = std::vector<std::string>(names.begin(), names.end()), counts, write,
             &random = context.env.random(),
             finish = context.defer()](const NodeResponses& others) mutable {
        for (const NodeResponse& other : others) {
          GatheredReply part(Gather::sums, random);
          if (!part.add(other.bytes()) || part.sums().size() != counts.size()) continue;
          for (size_t i = 0; i < counts.size(); ++i) counts[i] += part.sums()[i];
        }
        finish([&](ReplyWriter& reply) { write(reply, channels, counts); });
      });
}

void pubsub_numpat_command(CommandContext& context) {
  context.reply.integer(
      static_cast<int64_t>(engine_of(context).subscriptions().names(Topic::pattern)));
}

// ---- the table's entries

constexpr Bits kPublishes = kPubsub | kLoading | kStale | kFast | kMayReplicate;

constexpr Bits kSubscribes = kPubsub | kNoScript | kLoading | kStale;

constexpr Bits kAsks = kPubsub | kLoading | kStale;

constexpr KeySpec kShardChannel[] = {{.flags = key_flag::kNotKey}};

constexpr KeySpec kShardChannels[] = {{.flags = key_flag::kNotKey, .last_key = -1}};

constexpr CommandSpec kPubsubSubcommands[] = {
    CommandSpec("channels", -2, kAsks, {}, &handler_with<reply_channels, Topic::channel>,
                "pattern:pattern?", "2.8.0", "O(N) for N channels with subscribers",
                "Lists the channels that have subscribers.", {.everywhere = true}),
    help_spec<kPubsubHelp>("6.2.0"),
    CommandSpec("numpat", 2, kAsks | kConstantTime, {}, &pubsub_numpat_command, "", "2.8.0", "O(1)",
                "Counts the distinct patterns that have subscribers."),
    CommandSpec("numsub", -2, kAsks, {}, &handler_with<reply_counts, Topic::channel>, "channel?*",
                "2.8.0", "O(N) for N named channels",
                "Tells how many subscribers each named channel has.", {.everywhere = true}),
    CommandSpec("shardchannels", -2, kAsks, {}, &handler_with<reply_channels, Topic::shard_channel>,
                "pattern:pattern?", "7.0.0", "O(N) for N shard channels with subscribers",
                "Lists the shard channels that have subscribers.", {.everywhere = true}),
    CommandSpec("shardnumsub", -2, kAsks, {}, &handler_with<reply_counts, Topic::shard_channel>,
                "shardchannel?*", "7.0.0", "O(N) for N named shard channels",
                "Tells how many subscribers each named shard channel has.", {.everywhere = true}),
};

constexpr CommandSpec kPubsubCommands[] = {
    CommandSpec("psubscribe", -2, kSubscribes, {}, &handler_with<subscribe, Topic::pattern>,
                "pattern:pattern*", "2.0.0", "O(N) for N patterns",
                "Subscribes this connection to channels by glob pattern."),
    CommandSpec("publish", 3, kPublishes, {}, &handler_with<publish, Topic::channel>,
                "channel message", "2.0.0", "O(N+M) for N recipients and M subscribed patterns",
                "Delivers a message to a channel's subscribers on all nodes."),
    container_spec("pubsub", kPubsubSubcommands, "2.8.0",
                   "Groups the commands that inspect subscriptions."),
    CommandSpec("punsubscribe", -1, kSubscribes, {}, &handler_with<unsubscribe, Topic::pattern>,
                "pattern:pattern?*", "2.0.0", "O(N) for N patterns",
                "Cancels the named pattern subscriptions, or all of them."),
    CommandSpec("spublish", 3, kPublishes, kShardChannel,
                &handler_with<publish, Topic::shard_channel>, "shardchannel message", "7.0.0",
                "O(N) for N recipients", "Acts as PUBLISH for the clients of SSUBSCRIBE."),
    CommandSpec("ssubscribe", -2, kSubscribes, kShardChannels,
                &handler_with<subscribe, Topic::shard_channel>, "shardchannel*", "7.0.0",
                "O(N) for N shard channels", "Subscribes this connection to shard channels."),
    CommandSpec("subscribe", -2, kSubscribes, {}, &handler_with<subscribe, Topic::channel>,
                "channel*", "2.0.0", "O(N) for N channels",
                "Subscribes this connection to channels by name."),
    CommandSpec("sunsubscribe", -1, kSubscribes, kShardChannels,
                &handler_with<unsubscribe, Topic::shard_channel>, "shardchannel?*", "7.0.0",
                "O(N) for N shard channels",
                "Cancels the named shard channel subscriptions, or all of them."),
    CommandSpec("unsubscribe", -1, kSubscribes, {}, &handler_with<unsubscribe, Topic::channel>,
                "channel?*", "2.0.0", "O(N) for N channels",
                "Cancels the named channel subscriptions, or all of them."),
};

void monitor_command(CommandContext& context) {
  if (context.transaction != nullptr) {
    return context.reply.error("ERR MONITOR isn't allowed for DENY BLOCKING client");
  }
  engine_of(context).subscriptions().add(*context.client, Topic::requests, {});
  context.reply.ok();
}

constexpr CommandSpec kMonitorCommands[] = {
    CommandSpec("monitor", 1,
                kDiagnosis | command_flag::kConstantTime | command_flag::kUsesAllDatabases, {},
                &monitor_command, "", "1.0.0", "O(1) for each request of any client",
                "Streams a line for each command that clients send."),
};

}  // namespace

void register_pubsub_commands(CommandTable& table) {
  table.add(command_group::kPubsub, acl_category::kPubsub, kPubsubCommands);
}

void register_monitor_commands(CommandTable& table) {
  table.add(command_group::kServer, 0, kMonitorCommands);
}

}  // namespace quorate::redis
