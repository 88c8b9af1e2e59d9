// REPLICAOF, ROLE and DYN.LEFTOUT, which control the cluster as a replica of a Redis master. The
// link itself is in psync/replica/master_link.cc. Source: Redis 7.2 replication.c.
#include <algorithm>
#include <cctype>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "quorate/cluster/left_out.h"
#include "quorate/commands/admin/sentinel.h"
#include "quorate/dispatch/routing/node_requests.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/ask_control.h"
#include "quorate/engine/ask_shards.h"
#include "quorate/engine/promotion.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/psync/master/replication_stream.h"
#include "quorate/psync/master/stream_requests.h"

#include "commands/generic/change_and_reply.h"

namespace quorate::redis {
namespace {

using cluster::ReplicatedMaster;

constexpr size_t kHostBytesMax = 255;

bool is_host(std::string_view text) {
  const auto fits = [](unsigned char c) { return std::isgraph(c) != 0; };
  return !text.empty() && text.size() <= kHostBytesMax && std::ranges::all_of(text, fits);
}

// The promotion is checked on the control thread, which has by then recorded every write that this
// node has acknowledged.
void set_master(CommandContext& context, const std::string& host, uint16_t port) {
  const ClientState* const client = context.client;  // `finish` keeps its session alive
  const bool by_sentinel =
      client != nullptr && is_demotion_by_sentinel(*client, context.spec, context.args);
  const auto refused = std::make_shared<bool>(false);
  change_settings(
      context.env,
      [host, port, by_sentinel, refused](const cluster::MemberList& members) {
        *refused = by_sentinel && promotion_of(members) == cluster::Promotion::written;
        if (*refused) return std::vector<cluster::Setting>();
        return std::vector{ReplicatedMaster::setting(members, host, port)};
      },
      [client, refused, finish = context.defer()](const runtime::Status& status) mutable {
        finish([&](ReplyWriter& reply) {
          if (*refused) {
            reply.error(refuse_demotion(*client));
          } else {
            reply_status(reply, status);
          }
        });
      });
}

// The node that has the link learns of a promotion by gossip, and applies the master's commands
// until then.
runtime::Async<void> reply_when_unlinked(ShardEnv& env, Finish finish) {
  constexpr uint64_t kPollUs = 10'000, kTimeoutUs = 5'000'000;
  static constexpr std::string_view kRole[] = {"role"};
  const uint64_t deadline_us = env.loop().clock().monotonic_us() + kTimeoutUs;
  for (;;) {
    const NodeResponses others = co_await run_admin_command(env, kRole).all();
    if (std::ranges::all_of(others,
                            [](const NodeResponse& of) { return of.body == reply::kZero; })) {
      co_return finish([](ReplyWriter& reply) { reply.ok(); });
    }
    if (env.loop().clock().monotonic_us() >= deadline_us) break;
    co_await runtime::delay(env.loop(), kPollUs);
  }
  finish([](ReplyWriter& reply) {
    reply.error("UNCERTAIN another node may still replicate the master");
  });
}

void promote_cluster(CommandContext& context) {
  ShardEnv& env = context.env;
  if (const auto is_complete = env.cluster().view().left_out().check_none(); !is_complete) {
    return context.reply.error("ERR The promotion is refused: " + is_complete.error().message);
  }
  auto wait = [&env, finish = context.defer()](const runtime::Status& status) mutable {
    if (!status) return finish([&](ReplyWriter& reply) { reply_status(reply, status); });
    env.coroutines().start(reply_when_unlinked(env, std::move(finish)));
  };
  change_settings(
      env,
      [](const cluster::MemberList& members) {
        return std::vector{ReplicatedMaster::none(members)};
      },
      std::move(wait));
}

void replicaof_command(CommandContext& context) {
  const std::string_view host = context.args[1];
  const auto& followed = context.env.cluster().view().followed();
  if (same_name(host, "NO") && same_name(context.args[2], "ONE")) {
    if (followed) return promote_cluster(context);
    return context.reply.ok();
  }
  const auto port = object::parse_integer(context.args[2]);
  if (!port || *port < 1 || *port > UINT16_MAX) {
    return context.reply.error("ERR Invalid master port");
  }
  if (!is_host(host)) return context.reply.error("ERR Invalid master host");
  if (followed && followed->host == host && followed->port == *port) {
    return context.reply.simple("OK Already connected to specified master");
  }
  if (context.env.is_region()) return context.reply.error(kNotWhileLinked);
  set_master(context, std::string(host), static_cast<uint16_t>(*port));
}

void dyn_leftout_command(CommandContext& context) {
  if (context.args.size() == 2 && same_name(context.args[1], "RESET")) {
    return change_and_reply(context, [](const cluster::MemberList& members) {
      return std::vector{cluster::LeftOut().setting(members)};
    });
  }
  if (context.args.size() != 1) return context.reply.error(kSyntaxError);
  const cluster::LeftOut& counts = context.env.cluster().view().left_out();
  context.reply.map(2);
  write_number(context.reply, "commands", counts.commands);
  write_number(context.reply, "keys", counts.keys);
}

std::string_view state_text(const ReplicatedMaster& master, MasterLinkStats::Link link) {
  switch (link) {
    case MasterLinkStats::Link::none:  // Another node runs the link.
      return master.linked ? "connected" : "connect";
    case MasterLinkStats::Link::connecting:
      return "connecting";
    case MasterLinkStats::Link::syncing:
    case MasterLinkStats::Link::loading:
      return "sync";
    case MasterLinkStats::Link::up:
      break;
  }
  return "connected";
}

void reply_as_master(ReplyWriter& reply, const ReplicationStreamStats& outgoing) {
  reply.array(3);
  reply.bulk("master");
  reply.integer(static_cast<int64_t>(outgoing.offset));
  reply.array(outgoing.readers.size());
  for (const ReplicationStreamStats::Reader& replica : outgoing.readers) {
    reply.array(3);
    reply.bulk(replica.address);
    reply.bulk(std::to_string(replica.port));
    reply.bulk(std::to_string(static_cast<int64_t>(replica.offset)));
  }
}

void reply_as_replica(ReplyWriter& reply, const ReplicatedMaster& master,
                      const MasterLinkStats& link) {
  reply.array(5);
  reply.bulk("slave");
  reply.bulk(master.host);
  reply.integer(master.port);
  reply.bulk(state_text(master, link.link));
  reply.integer(static_cast<int64_t>(link.offset));
}

// Responds to reply_when_unlinked() with the number of shards that still act as a replica.
void reply_replicating_shards(CommandContext& context) {
  reply_from_shards<bool>(
      context, [](ShardEnv& each) { return each.role().is_replica(); },
      [](ReplyWriter& reply, const std::vector<bool>& shards) {
        reply.integer(std::ranges::count(shards, true));
      });
}

void role_command(CommandContext& context) {
  if (context.slots != nullptr) return reply_replicating_shards(context);
  const cluster::ClusterView& view = context.env.cluster().view();
  const auto* const listed = context.env.settings().redirects ? listed_master(view) : nullptr;
  if (listed != nullptr && !view.followed()) {
    ReplicatedMaster master;
    master.host = listed->host_for(context.env.settings().endpoint_type);
    master.port = listed->address.port;
    master.linked = listed->healthy();
    return reply_as_replica(context.reply, master, {});
  }
  if (const auto address = master_of_listed_replica(context); address && !view.followed()) {
    ReplicatedMaster master;
    master.host = address->ip;
    master.port = address->port;
    master.linked = true;
    return reply_as_replica(context.reply, master, {});
  }
  using OwnStreams = std::pair<ReplicationStreamStats, MasterLinkStats>;
  auto add_own = [&here = engine_of(context), master = view.followed(),
                  finish = std::make_shared<Finish>(context.defer())](const OtherStreams& others) {
    here.on_every_shard<OwnStreams>(
        [](ShardEngine& each) {
          if (each.shard() != 0) return OwnStreams();
          return OwnStreams(each.outgoing().stats(), each.role().master_link());
        },
        [master, finish, others](const std::vector<OwnStreams>& shards) {
          (*finish)([&](ReplyWriter& reply) {
            if (master) return reply_as_replica(reply, *master, others.link_or(shards[0].second));
            reply_as_master(reply, joined_streams(shards[0].first, others.outgoing));
          });
        });
  };
  fetch_other_streams(engine_of(context), std::move(add_own));
}

// ---- the table's entries

constexpr std::string_view kReplicaofSyntax = "args<host-port(host port:integer)|no-one(NO ONE)>";

constexpr CommandSpec kReplicationCommands[] = {
    CommandSpec("replicaof", 3,
                kAdmin | kNoScript | kStale | kNoAsyncLoading | kConstantTime |
                    command_flag::kUsesAllDatabases,
                {}, &replicaof_command, kReplicaofSyntax, "5.0.0", "O(1)",
                "Starts or stops replicating a Redis or Valkey master."),
    CommandSpec(
        "role", 1, kNoScript | kLoading | kStale | kFast | kConstantTime, {}, &role_command, "",
        "2.8.12", "O(1)", "Tells whether this server is a master or a replica.",
        {.categories = acl_category::kAdmin | acl_category::kDangerous, .everywhere = true}),
    CommandSpec("slaveof", 3,
                kAdmin | kNoScript | kStale | kNoAsyncLoading | kConstantTime |
                    command_flag::kUsesAllDatabases,
                {}, &replicaof_command, kReplicaofSyntax, "1.0.0", "O(1)",
                "Is the older name of REPLICAOF.",
                {.doc_flags = doc_flag::kDeprecated,
                 .deprecated_since = "5.0.0",
                 .replaced_by = "`REPLICAOF`"}),
};

constexpr CommandSpec kLeftOutCommands[] = {
    CommandSpec("dyn.leftout", -1,
                kAdmin | kNoScript | kStale | command_flag::kNoMulti | kConstantTime, {},
                &dyn_leftout_command, "RESET?", "0.12.1", "O(1)",
                "Returns or resets the counts of what replication and loading have left out.",
                {.tips = kNondeterministicTips}),
};

}  // namespace

void register_replication_commands(CommandTable& table) {
  table.add(command_group::kServer, 0, kReplicationCommands);
  table.add(command_group::kDynamo, 0, kLeftOutCommands);
}

}  // namespace quorate::redis
