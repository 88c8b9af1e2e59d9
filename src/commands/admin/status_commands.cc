// DYN.STATUS, which collects a report from every member (node_report.h) and replies with the
// diagnosis of the cluster (diagnosis.h).
#include <algorithm>
#include <memory>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "quorate/commands/admin/info.h"
#include "quorate/dispatch/routing/node_requests.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/object/counter.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"

#include "commands/admin/database_diagnosis.h"
#include "commands/admin/diagnosis.h"

namespace quorate::redis {
namespace {

constexpr int64_t kStatusWindowMs = 1000, kStatusWindowMsMax = 10'000;
constexpr uint64_t kStatusReportTimeoutUs = 2'000'000;  // after the end of the window

using ReportDone = std::function<void(const std::string& before, const std::string& after)>;

// Calls `done` with the texts of this node's INFO before and after the window.
void observe_node(ShardEngine& engine, uint64_t window_us, KeysOf keys, ReportDone done) {
  const auto finish = [&engine, keys, done = std::move(done)](const std::string& before) {
    gather_node_stats(engine, keys, [before, done](const NodeStats& stats) {
      const std::string sections[] = {"default", "commandstats"};
      done(before, info_text(stats, sections));
    });
  };
  if (window_us == 0) return finish({});
  gather_node_stats(engine, KeysOf::node, [&engine, window_us, finish](const NodeStats& stats) {
    const std::string sections[] = {"server", "stats", "threads", "quorum", "commandstats"};
    engine.run_after(window_us, [finish, before = info_text(stats, sections)] { finish(before); });
  });
}

void write_status_problems(const std::vector<Problem>& problems, ReplyWriter& reply) {
  reply.array(problems.size());
  for (const Problem& problem : problems) {
    reply.map(4);
    write_text(reply, "severity", runtime::name_of(problem.severity));
    write_text(reply, "problem", problem.headline);
    write_text(reply, "advice", problem.advice);
    write_text(reply, "command", problem.command);
  }
}

void write_status_member(const ClusterStatus& status, const MemberReport& member,
                         ReplyWriter& reply) {
  const std::pair<std::string_view, std::string> texts[] = {
      {"id", object::node_id_text(member.node.id)},
      {"address", member.address()},
      {"zone", member.node.zone},
      {"status", std::string(member_status_text(member.node.status))},
      {"liveness", std::string(liveness_text(member.node.liveness))},
      {"readiness", member.readiness},
      {"version", std::string(member.report.text("quorate_version"))},
  };
  constexpr std::pair<std::string_view, std::string_view> kNumbers[] = {
      {"uptime-seconds", "uptime_in_seconds"}, {"coordinated-slots", "coordinated_slots"},
      {"clients", "connected_clients"},        {"commands-per-second", "instantaneous_ops_per_sec"},
      {"memory-bytes", "used_memory"},         {"maxmemory-bytes", "maxmemory"},
      {"disk-free-bytes", "disk_free_bytes"},  {"disk-total-bytes", "disk_total_bytes"},
  };
  reply.map(std::size(texts) + std::size(kNumbers) + 1);
  for (const auto& [name, text] : texts) write_text(reply, name, text);
  for (const auto& [name, field] : kNumbers) {
    reply.bulk(name);
    if (member.report.has(field)) {
      reply.integer(static_cast<int64_t>(member.report.number(field)));
    } else {
      reply.null();
    }
  }
  write_number(reply, "lag-ms", status.lag_ms(member));
}

void write_status_database(const DatabaseStatus& database, ReplyWriter& reply) {
  reply.map(7);
  write_number(reply, "db", database.number);
  write_number(reply, "memory-bytes", database.bytes);
  write_number(reply, "maxmemory-bytes", database.bytes_max);
  write_number(reply, "hits", database.hits);
  write_number(reply, "misses", database.misses);
  write_number(reply, "evicted-keys", database.evicted_keys);
  write_text(reply, "policy", database.policy);
}

void write_status(const ClusterStatus& status, ReplyWriter& reply) {
  const std::vector<Problem> problems = diagnose(status);
  const bool healthy = problems.empty() || problems.front().severity == Problem::Severity::notice;
  reply.map(5);
  write_number(reply, "healthy", healthy ? 1 : 0);
  reply.bulk("problems");
  write_status_problems(problems, reply);
  reply.bulk("summary");
  write_text_map(reply, status.summary());
  reply.bulk("nodes");
  reply.array(status.members.size());
  for (const MemberReport& member : status.members) write_status_member(status, member, reply);
  reply.bulk("databases");
  const std::vector<DatabaseStatus> databases = databases_in(status);
  reply.array(databases.size());
  for (const DatabaseStatus& database : databases) write_status_database(database, reply);
}

ClusterStatus assemble_status(ShardEnv& env, const NodeReport& own_report,
                              const NodeResponses& others, const std::string& local_ip) {
  const cluster::ClusterView& view = env.cluster().view();
  ClusterStatus status{.members = {}, .replicas = view.configured().replicas};
  status.is_moving = view.is_moving();
  const cluster::Configuration& configuration = view.configuration();
  const cluster::Placement& before =
      view.handing_over() ? configuration.other : configuration.active;
  if (configuration.wanted != before.quorum) status.next_quorum = configuration.wanted;
  MemberReport own{
      .node = {}, .report = own_report, .readiness = std::string(own_report.text("readiness"))};
  own.node.id = view.self_id();
  own.node.status = cluster::MemberStatus::left;
  own.node.address.port = env.control().info().tcp_port;
  for (const cluster::ClusterView::Node& node : view.members()) {
    if (node.id == view.self_id()) {
      own.node = node;
      continue;
    }
    MemberReport& member = status.members.emplace_back(MemberReport{node});
    const auto other = std::ranges::find(others, node.id, &NodeResponse::node);
    if (other != others.end() && other->body) member.report = NodeReport::parse(*other->body);
    member.readiness = member.report.text("readiness");
  }
  // A node learns its address from its first peer.
  if (own.node.address.ip.empty()) own.node.address.ip = local_ip;
  status.members.push_back(std::move(own));
  std::ranges::sort(status.members, {}, [](const MemberReport& of) {
    return std::tie(of.node.address.ip, of.node.address.port, of.node.id);
  });
  while (status.own().node.id != view.self_id()) ++status.self;
  return status;
}

runtime::Async<void> report_status(ShardEngine& engine, uint64_t window_us, NodeCalls calls,
                                   std::string local_ip, Finish finish) {
  const runtime::Channel<NodeReport> observed;
  observe_node(engine, window_us, KeysOf::cluster, observed.sender());
  const NodeReport own = co_await observed;
  const NodeResponses others = co_await calls.all();
  const ClusterStatus status = assemble_status(engine, own, others, local_ip);
  finish([&](ReplyWriter& reply) { write_status(status, reply); });
}

void dyn_status_command(CommandContext& context) {
  if (context.args.size() > 2) return context.reply.error("ERR syntax error");
  const int64_t window_ms = context.args.size() == 1
                                ? kStatusWindowMs
                                : object::parse_integer(context.args[1]).value_or(-1);
  if (window_ms < 0 || window_ms > kStatusWindowMsMax) {
    return context.reply.error("ERR the window must be between 0 and 10000 milliseconds");
  }
  const auto window_us = static_cast<uint64_t>(window_ms) * 1000;
  if (context.slots == nullptr) {
    const NodeCalls calls = run_on_other_nodes(engine_of(context), context.request(),
                                               window_us + kStatusReportTimeoutUs);
    const std::string ip(context.client == nullptr ? "" : ip_part(context.client->local_address));
    return context.env.coroutines().start(
        report_status(engine_of(context), window_us, calls, ip, context.defer()));
  }
  observe_node(engine_of(context), window_us, KeysOf::node,
               [finish = std::make_shared<Finish>(context.defer())](const std::string& before,
                                                                    const std::string& after) {
                 (*finish)([&](ReplyWriter& reply) {
                   reply.array(2);
                   reply.bulk(before);
                   reply.bulk(after);
                 });
               });
}

// ---- the table's entries

constexpr CommandSpec kStatusCommands[] = {
    CommandSpec("dyn.status", -1,
                command_flag::kAdmin | command_flag::kLoading | command_flag::kStale |
                    command_flag::kNoScript | command_flag::kNoMulti,
                {}, &dyn_status_command, "milliseconds:integer?", "0.12.1", "O(N) for N members",
                "Returns the problems of the cluster and the state of each member.",
                {.tips = kNondeterministicTips, .everywhere = true}),
};

}  // namespace

void register_status_commands(CommandTable& table) {
  table.add(command_group::kDynamo, 0, kStatusCommands);
}

}  // namespace quorate::redis
