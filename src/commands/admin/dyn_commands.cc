// The DYN.* commands with which operators inspect and repair the cluster, and DYN.QUORUM, which
// sets the quorums of a connection. See docs/internals/cluster.md.
#include <algorithm>
#include <fmt/format.h>
#include <iterator>
#include <string>
#include <utility>

#include "quorate/commands/admin/info.h"
#include "quorate/dispatch/routing/node_requests.h"
#include "quorate/engine/cluster_replies.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/object/string_object.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/storage/value/key_context.h"

#include "commands/admin/cluster_commands.h"
#include "commands/generic/dyn_options.h"

namespace quorate::redis {
namespace {

using cluster::ClusterView;
using cluster::Liveness;

constexpr uint64_t kRepairUs = 3'600'000'000;

void write_ids(ReplyWriter& reply, const ClusterView& view, uint16_t slot) {
  const auto list = view.preference_list(slot);
  reply.array(list.size());
  for (const auto place : list) reply.bulk(object::node_id_text(view.member(place).id));
}

bool same_list(const ClusterView& view, uint16_t a, uint16_t b) {
  return std::ranges::equal(view.preference_list(a), view.preference_list(b));
}

// Describes this node's copy of the key for DYN.WHY. `read` is the result of loading it into
// memory.
std::string describe(ShardEnv& env, const object::Key& key, unsigned protocol,
                     const runtime::Status& read) {
  const ClusterView& view = env.cluster().view();
  const bool belongs = view.self() != ClusterView::kNobody;
  const auto address = belongs ? view.member(view.self()).address : cluster::NodeAddress();
  const storage::Entry* const entry = env.store().find(key);
  const bool removed = entry != nullptr && entry->form() == storage::Form::tombstone;
  std::string_view state = entry == nullptr ? "absent" : removed ? "removed" : "value";
  if (!read) state = "unreadable";
  std::string_view role = view.holds(key.slot, view.self()) ? "replica" : "none";
  if (view.self_leads(key.slot)) role = "coordinator";
  OutputBuffer out;
  ReplyWriter reply(out, protocol);
  reply.map(entry == nullptr ? 4 : 8);
  write_text(reply, "node", object::node_id_text(view.self_id()));
  write_text(reply, "address", fmt::format("{}:{}", address.ip, address.port));
  write_text(reply, "role", role);
  write_text(reply, "state", state);
  if (entry != nullptr) {
    const object::Actor& writer = *env.scheduler().keys().actors().actor(entry->dot().actor);
    size_t values = removed ? 0 : 1;
    if (entry->form() == storage::Form::encoded) {
      values = object::count_values(storage::outline_of(entry->state()));
    }
    write_text(reply, "changed-by", object::node_id_text(writer.node));
    write_number(reply, "changed-ms", object::hlc_ms(entry->hlc()));
    write_number(reply, "expiry-ms", entry->expiry_ms());
    write_number(reply, "values", values);
  }
  return std::string(out.view());
}

runtime::Async<void> reply_with_reports(runtime::Join<std::string> own, NodeCalls calls,
                                        bool is_part, Finish finish) {
  std::vector<std::string> reports = co_await own.all();
  const NodeResponses others = co_await calls.all();
  for (const NodeResponse& other : others) {
    if (other.body) reports.push_back(*other.body);
  }
  finish([&](ReplyWriter& reply) {
    if (!is_part) reply.array(reports.size());
    for (const std::string& report : reports) reply.raw(report);
  });
}

// Replies with an array of one report from each node, and returns the callback for this node's.
// If the command has come from another node, that node assembles the array.
std::function<void(std::string)> collect_reports(CommandContext& context,
                                                 uint64_t timeout_us = kNodeResponseTimeoutUs) {
  const runtime::Join<std::string> own;
  auto report = own.expect();
  const bool is_part = context.slots != nullptr;
  const NodeCalls calls =
      is_part ? NodeCalls() : run_on_other_nodes(context.env, context.request(), timeout_us);
  context.env.coroutines().start(reply_with_reports(own, calls, is_part, context.defer()));
  return report;
}

// Reports the hints that this node holds for members that are down or have not received them yet.
std::string hints_of(ShardEnv& env, const coordinator::ClusterStats& stats, unsigned protocol) {
  using Peer = coordinator::ClusterStats::Peer;
  std::vector<Peer> waited_for;
  std::ranges::copy_if(stats.peers, std::back_inserter(waited_for), [](const Peer& peer) {
    return peer.hints != 0 || (!peer.healthy && peer.unacknowledged_bytes != 0);
  });
  OutputBuffer out;
  ReplyWriter reply(out, protocol);
  reply.map(2);
  write_text(reply, "node", object::node_id_text(env.cluster().view().self_id()));
  reply.bulk("hints");
  reply.array(waited_for.size());
  for (const Peer& peer : waited_for) {
    reply.map(4);
    write_text(reply, "for", object::node_id_text(peer.id));
    write_number(reply, "keys", peer.hints);
    write_number(reply, "queued-bytes", peer.unacknowledged_bytes);
    write_number(reply, "oldest-ms", peer.lag_us / 1000);
  }
  return std::string(out.view());
}

void dyn_hints_command(CommandContext& context) {
  using Stats = coordinator::ClusterStats;
  context.env.on_every_shard<Stats>(
      [](ShardEnv& env) { return env.clustered() ? env.shard_cluster()->stats() : Stats(); },
      [report = collect_reports(context), &env = context.env,
       protocol = context.request().protocol](const std::vector<Stats>& shards) {
        Stats all;
        for (const Stats& shard : shards) all.add(shard);
        report(hints_of(env, all, protocol));
      });
}

void dyn_progress_command(CommandContext& context) {
  const auto describe_work = [report = collect_reports(context),
                              protocol = context.request().protocol](const NodeStats& stats) {
    const std::vector<LongWork> all = long_work(stats);
    OutputBuffer out;
    ReplyWriter reply(out, protocol);
    reply.map(3);
    write_text(reply, "node", object::node_id_text(stats.view.self_id()));
    write_text(reply, "readiness", stats.readiness);
    reply.bulk("work");
    reply.array(all.size());
    for (const auto& [name, unit, progress] : all) {
      const auto left = progress.seconds_left();
      reply.map(5);
      write_text(reply, "name", name);
      write_number(reply, "done", progress.done);
      write_number(reply, "all", progress.all);
      write_text(reply, "unit", unit);
      reply.bulk("seconds-left");
      reply.integer_or_null(left);
    }
    report(std::string(out.view()));
  };
  gather_node_stats(engine_of(context), KeysOf::node, describe_work);
}

void dyn_repair_command(CommandContext& context) {
  using Report = repair::SlotComparison::Report;
  std::optional<int64_t> only;
  if (context.args.size() == 2) {
    only = object::parse_integer(context.args[1]);
    if (!only || *only < 0 || *only >= object::kSlots) {
      return context.reply.error("ERR Invalid or out of range slot");
    }
  } else if (context.args.size() > 2) {
    return context.reply.error("ERR syntax error");
  }
  context.env.on_every_shard_async<Report>(
      [only](ShardEnv& env, Continuation<Report> done) {
        if (!env.clustered()) return done({});
        std::deque<uint16_t> slots;
        for (unsigned slot = 0; slot < object::kSlots; ++slot) {
          const auto number = static_cast<uint16_t>(slot);
          const bool wanted = !only || *only == slot;
          if (wanted && env.store().shape().owns(number)) slots.push_back(number);
        }
        env.shard_cluster()->comparison().compare(std::move(slots), std::move(done));
      },
      [report = collect_reports(context, kRepairUs), &env = context.env,
       protocol = context.request().protocol](const std::vector<Report>& shards) {
        Report all;
        for (const Report& shard : shards) all.add(shard);
        OutputBuffer out;
        ReplyWriter reply(out, protocol);
        reply.map(5);
        write_text(reply, "node", object::node_id_text(env.cluster().view().self_id()));
        write_number(reply, "slots", all.slots);
        write_number(reply, "keys", all.keys);
        write_number(reply, "differing", all.differing);
        write_number(reply, "left-out", all.left_out);
        report(std::string(out.view()));
      });
}

void dyn_why_command(CommandContext& context) {
  ShardEnv& origin = context.env;
  const auto name = std::make_shared<const std::string>(context.args[1]);
  const object::Key key = origin.placement().key(*name, context.db);
  auto inspect = [report = collect_reports(context), name, key, &origin,
                  protocol = context.request().protocol](ShardEnv& env) {
    env.scheduler().when_ready(key, [report, name, key, &origin, &env, protocol](const auto& read) {
      origin.loop().post(std::bind_front(report, describe(env, key, protocol, read)));
    });
  };
  origin.handle_of(key.slot).post(std::move(inspect));
}

void dyn_members_command(CommandContext& context) {
  if (context.args.size() == 2 && same_name(context.args[1], "NODES"))
    return reply_cluster_nodes(context);
  if (context.args.size() > 1) return context.reply.error(kSyntaxError);
  const ClusterView& view = context.env.cluster().view();
  ReplyWriter& reply = context.reply;
  reply.array(view.members().size());
  for (const ClusterView::Node& node : view.members()) {
    reply.map(11);
    write_text(reply, "id", object::node_id_text(node.id));
    write_text(reply, "ip", node.address.ip);
    write_number(reply, "port", node.address.port);
    write_number(reply, "bus-port", node.address.peer_port);
    write_text(reply, "zone", node.zone);
    write_text(reply, "host", node.host);
    write_text(reply, "status", member_status_text(node.status));
    write_text(reply, "liveness", liveness_text(node.liveness));
    write_number(reply, "weight", node.weight);
    write_number(reply, "epoch", node.epoch);
    write_number(reply, "myself", node.id == view.self_id() ? 1 : 0);
  }
}

void dyn_ring_command(CommandContext& context) {
  const ClusterView& view = context.env.cluster().view();
  ReplyWriter& reply = context.reply;
  reply.map(6);
  write_number(reply, "version", view.version());
  write_text(reply, "digest", fmt::format("{:016x}", view.ring_digest()));
  write_number(reply, "n", view.quorum().replicas);
  write_number(reply, "r", view.quorum().read);
  write_number(reply, "w", view.quorum().write);
  reply.bulk("ranges");
  std::vector<uint16_t> begins;
  for (unsigned number = 0; number < object::kSlots; ++number) {
    const auto slot = static_cast<uint16_t>(number);
    if (begins.empty() || !same_list(view, begins.back(), slot)) begins.push_back(slot);
  }
  reply.array(begins.size());
  for (size_t i = 0; i < begins.size(); ++i) {
    const unsigned end = i + 1 < begins.size() ? begins[i + 1] : object::kSlots;
    reply.array(3);
    reply.integer(begins[i]);
    reply.integer(end - 1);
    write_ids(reply, view, begins[i]);
  }
}

void dyn_preflist_command(CommandContext& context) {
  const ClusterView& view = context.env.cluster().view();
  const uint16_t slot = context.env.placement().key(context.args[1], context.db).slot;
  const auto leader = view.leader(slot);
  const auto list = view.preference_list(slot);
  ReplyWriter& reply = context.reply;
  reply.map(3);
  write_number(reply, "slot", slot);
  reply.bulk("coordinator");
  if (leader == ClusterView::kNobody) {
    reply.null();
  } else {
    reply.bulk(object::node_id_text(view.member(leader).id));
  }
  reply.bulk("nodes");
  reply.array(list.size());
  for (const auto place : list) {
    const ClusterView::Node& node = view.member(place);
    reply.array(4);
    reply.bulk(object::node_id_text(node.id));
    reply.bulk(node.address.ip);
    reply.integer(node.address.port);
    reply.bulk(liveness_text(node.liveness));
  }
}

// Both numbers are validated before either takes effect.
void dyn_quorum_command(CommandContext& context) {
  const Args args = context.args;
  coordinator::QuorumChoice& own = context.client->quorums;
  if (args.size() == 1) {
    const cluster::Quorum& configured = context.env.cluster().view().configured();
    context.reply.map(2);
    write_number(context.reply, "R", own.read != 0 ? own.read : configured.read);
    write_number(context.reply, "W", own.write != 0 ? own.write : configured.write);
    return;
  }
  if (args.size() == 2 && same_name(args[1], "DEFAULT")) {
    own = {};
    return context.reply.ok();
  }
  const auto options = parse_dyn_options(args, 1, DynOptions::kRead | DynOptions::kWrite);
  if (!options) return context.reply.error(kSyntaxError);
  coordinator::QuorumChoice wanted;
  for (const auto& [argument, quorum] : {std::pair(options->read_argument, &wanted.read),
                                         std::pair(options->write_argument, &wanted.write)}) {
    if (argument == 0) continue;
    const auto number = quorum_argument(context, argument);
    if (!number) return;
    *quorum = *number;
  }
  own = own.with(wanted);
  context.reply.ok();
}

// ---- the table's entries

constexpr CommandSpec kDynCommands[] = {
    CommandSpec("dyn.hints", 1, kAdmin | kNoScript | command_flag::kNoMulti, {}, &dyn_hints_command,
                "", "0.1.0", "O(N) for N slots",
                "Returns the hints that each member stores for other members (hinted handoff).",
                {.tips = kNondeterministicTips, .everywhere = true}),
    CommandSpec("dyn.members", -1, kAdmin | kLoading | kStale, {}, &dyn_members_command, "NODES?",
                "0.1.0", "O(N) for N members",
                "Lists the members of the cluster as this node sees them.",
                {.tips = kNondeterministicTips}),
    CommandSpec("dyn.preflist", 2, kAdmin | kLoading | kStale | kConstantTime, {},
                &dyn_preflist_command, "key:string", "0.1.0", "O(1)",
                "Returns the preference list of a key.", {.tips = kNondeterministicTips}),
    CommandSpec("dyn.progress", 1, kAdmin | kLoading | kStale | kNoScript | command_flag::kNoMulti,
                {}, &dyn_progress_command, "", "0.2.0", "O(N) for N members",
                "Returns each member's readiness and the progress of its background tasks.",
                {.tips = kNondeterministicTips, .everywhere = true}),
    CommandSpec("dyn.repair", -1, kAdmin | kNoScript | command_flag::kNoMulti, {},
                &dyn_repair_command, "slot:integer?", "0.1.0", "O(N) for N keys",
                "Compares the replicas and repairs their differences (anti-entropy).",
                {.tips = kNondeterministicTips, .everywhere = true}),
    CommandSpec("dyn.ring", 1, kAdmin | kLoading | kStale, {}, &dyn_ring_command, "", "0.1.0",
                "O(N) for N slots",
                "Returns which members hold which slots, in order of preference.",
                {.tips = kNondeterministicTips}),
    CommandSpec("dyn.why", 2,
                kAdmin | kNoScript | command_flag::kNoMulti | command_flag::kUsesSelectedDatabase,
                {}, &dyn_why_command, "key:string", "0.1.0", "O(N) for N members",
                "Returns each member's version of a key, with its last writer and timestamp.",
                {.tips = kNondeterministicTips, .everywhere = true}),
    CommandSpec("dyn.quorum", -1, kLoading | kStale | kFast | kConstantTime, {},
                &dyn_quorum_command,
                "quorums<numbers(R=read-quorum:integer? W=write-quorum:integer?)|DEFAULT>?",
                "0.1.0", "O(1)", "Sets or returns the connection's read and write quorums.",
                {.categories = acl_category::kConnection}),
};

}  // namespace

void register_dyn_commands(CommandTable& table) {
  table.add(command_group::kDynamo, 0, kDynCommands);
}

}  // namespace quorate::redis
