// DYN.REGIONS, and DYN.LINK, with which other regions send their requests. DYN.WAIT is beside WAIT.

#include "quorate/engine/arguments.h"
#include "quorate/engine/ask_control.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/regions/shard_regions.h"
#include "quorate/runtime/log.h"

#include "commands/generic/change_and_reply.h"

namespace quorate::redis {
namespace {

// As with REPLCONF ACK, there is no reply here unless the command fails.
void dyn_link_command(CommandContext& context) {
  ShardRegions* const regions = engine_of(context).regions();
  if (regions == nullptr || context.client == nullptr) {
    return context.reply.error("ERR this node cannot be linked");
  }
  const runtime::Status received = regions->receive(context.client->id, context.args[1]);
  if (!received) reply_status(context.reply, received);
}

void write_region_link(ReplyWriter& reply, std::string_view region, const RegionLinkStats& link) {
  reply.map(10);
  write_text(reply, "region", region);
  write_text(reply, "state", link_state_text(link.state));
  write_text(reply, "error", link.error);
  write_number(reply, "lag-ms", link.lag_ms);
  write_number(reply, "queued-bytes", link.queued_bytes);
  write_number(reply, "slots-behind", link.slots_behind);
  write_number(reply, "clock-skew-ms", link.clock_skew_ms);
  write_number(reply, "round-trip-ms", link.round_trip_ms);
  write_number(reply, "sent-bytes", link.sent_bytes);
  write_number(reply, "received-bytes", link.received_bytes);
}

void reply_regions(ReplyWriter& reply, const ShardEnv& env, const RegionStats& stats) {
  reply.map(3);
  write_text(reply, "region", env.settings().region.name);
  write_text(reply, "stage", region_stage_text(env.cluster().view().regions().identity.stage));
  reply.bulk("links");
  reply.array(stats.links.size());
  for (const auto& [region, link] : stats.links) write_region_link(reply, region, link);
}

void forget_region(CommandContext& context, const std::string& region) {
  const cluster::RegionState& state = context.env.cluster().view().regions();
  if (region == state.identity.name)
    return context.reply.error("ERR a region cannot forget itself");
  if (!state.others.contains(region)) return context.reply.error("ERR no such region was linked");
  const auto forget = [region](const cluster::MemberList& members) {
    spdlog::warn("DYN.REGIONS FORGET: region {} can only return empty from now on", region);
    cluster::RegionRecord record = cluster::RegionState::of(members).record_of(region);
    record.forgotten = true;
    return std::vector{record.setting(region)};
  };
  change_and_reply(context, forget);
}

// If the source returns, audits fetch the rest as they would any changes that were missed.
void accept_partial_copy(CommandContext& context) {
  using Stage = cluster::RegionIdentity::Stage;
  if (context.env.cluster().view().regions().identity.stage != Stage::copying)
    return context.reply.error("ERR this region is not receiving its first copy");
  const auto complete = [](const cluster::MemberList& members) {
    spdlog::warn("DYN.REGIONS ACCEPT PARTIAL: this region serves the keys that it has so far");
    cluster::RegionIdentity identity = cluster::RegionState::of(members).identity;
    identity.stage = Stage::complete;
    return std::vector{identity.setting(members)};
  };
  change_and_reply(context, complete);
}

void dyn_regions_command(CommandContext& context) {
  if (context.args.size() == 3 && same_name(context.args[1], "ACCEPT") &&
      same_name(context.args[2], "PARTIAL")) {
    return accept_partial_copy(context);
  }
  if (context.args.size() == 3 && same_name(context.args[1], "FORGET")) {
    return forget_region(context, std::string(context.args[2]));
  }
  if (context.args.size() != 1) return context.reply.error(kSyntaxError);
  ShardEngine& engine = engine_of(context);
  if (engine.regions() == nullptr) return reply_regions(context.reply, engine, {});
  engine.regions()->gather_stats(
      [&engine, finish = context.defer()](const RegionStats& stats) mutable {
        finish([&](ReplyWriter& reply) { reply_regions(reply, engine, stats); });
      });
}

// ---- the table's entries

constexpr Bits kRegionCommandFlags = command_flag::kAdmin | command_flag::kNoScript |
                                     command_flag::kNoMulti | command_flag::kLoading |
                                     command_flag::kStale;

constexpr CommandSpec kRegionCommands[] = {
    CommandSpec("dyn.link", 2,
                kRegionCommandFlags | command_flag::kAllowBusy | command_flag::kSkipMonitor |
                    command_flag::kSkipSlowlog | command_flag::kUsesAllDatabases,
                {}, &dyn_link_command, "frame", "0.12.1", "O(N) for a frame of N bytes",
                "Carries a request of another region."),
    CommandSpec("dyn.regions", -1, kRegionCommandFlags, {}, &dyn_regions_command,
                "action<FORGET=region|ACCEPT=partial<PARTIAL>>?", "0.12.1", "O(N) for N members",
                "Returns the state of the links to other regions, or gives up a region.",
                {.tips = kNondeterministicTips}),
};

}  // namespace

void register_region_commands(CommandTable& table) {
  table.add(command_group::kDynamo, 0, kRegionCommands);
}

}  // namespace quorate::redis
