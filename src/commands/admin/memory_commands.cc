// MEMORY and its subcommands, except for MEMORY USAGE, which is in object_commands.cc. Source:
// Redis 7.2 object.c.
#include <algorithm>
#include <array>
#include <fmt/format.h>
#include <functional>
#include <initializer_list>
#include <iterator>
#include <string>
#include <utility>
#include <vector>

#include "quorate/commands/admin/info.h"
#include "quorate/commands/admin/info_section.h"
#include "quorate/engine/ask_control.h"
#include "quorate/engine/ask_shards.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/runtime/allocator.h"
#include "quorate/storage/table/table.h"

namespace quorate::redis {
namespace {

constexpr std::array<std::string_view, 11> kMemoryHelp{
    "DOCTOR",
    "    Explain in prose where memory is being wasted.",
    "MALLOC-STATS",
    "    Pass on the allocator's own report.",
    "PURGE",
    "    Give free pages back to the operating system.",
    "STATS",
    "    Break the memory in use down by purpose.",
    "USAGE <key> [SAMPLES <count>]",
    "    Tell how many bytes of memory <key> takes with its value. Nothing is sampled:",
    "    every element counts.",
};

struct MemoryUse {
  MemoryStats process;
  uint64_t startup_bytes = 0;
  uint64_t clients = 0;
  ShardStats shards;

  // The same as used_memory_dataset in INFO.
  uint64_t dataset() const { return std::min(shards.table_bytes, process.allocated); }
};

// Collects the memory use of the whole process, and lets `write_reply` reply with it.
void with_memory_use(CommandContext& context,
                     std::function<void(const MemoryUse&, ReplyWriter&)> write_reply) {
  reply_from_shards<ShardStats, ShardEngine>(
      context, shard_stats,
      [write_reply = std::move(write_reply), &control = context.env.control()](
          ReplyWriter& reply, std::vector<ShardStats>& shards) {
        for (size_t i = 1; i < shards.size(); ++i) shards[0].add(shards[i]);
        const MemoryUse use{control.memory(), control.info().startup_bytes,
                            control.connections().connected, std::move(shards[0])};
        write_reply(use, reply);
      });
}

void reply_ratio(ReplyWriter& reply, std::string_view name, double ratio) {
  reply.bulk(name);
  reply.double_(ratio);
}

// Expiry times and slots have no overhead of their own, because they are stored in cells and
// entries.
void reply_databases(const ShardStats& shards, ReplyWriter& reply) {
  for (size_t db = 0; db < shards.databases.size(); ++db) {
    const size_t stored = shards.map.stored(db);
    if (shards.databases[stored].keys == 0) continue;
    reply.bulk("db." + std::to_string(db));
    reply.map(3);
    write_number(reply, "overhead.hashtable.main", shards.cells[stored] * sizeof(storage::Cell));
    write_number(reply, "overhead.hashtable.expires", 0);
    write_number(reply, "overhead.hashtable.slot-to-keys", 0);
  }
}

void reply_memory_stats(const MemoryUse& use, ReplyWriter& reply) {
  constexpr size_t kFieldsBefore = 10, kFieldsBehind = 17;
  const MemoryStats& process = use.process;
  const uint64_t used = process.allocated;
  const uint64_t net = used - std::min(used, use.startup_bytes);
  uint64_t keys = 0, databases = 0;
  for (const KeyCounts& counts : use.shards.databases) {
    keys += counts.keys;
    databases += counts.keys == 0 ? 0 : 1;
  }
  reply.map(kFieldsBefore + databases + kFieldsBehind);
  write_number(reply, "peak.allocated", process.peak);
  write_number(reply, "total.allocated", used);
  write_number(reply, "startup.allocated", use.startup_bytes);
  write_number(reply, "replication.backlog", 0);
  write_number(reply, "clients.slaves", 0);
  write_number(reply, "clients.normal", use.shards.client_bytes);
  write_number(reply, "cluster.links", 0);
  write_number(reply, "aof.buffer", use.shards.journal_memory_bytes);
  write_number(reply, "lua.caches", use.shards.script_bytes);
  write_number(reply, "functions.caches", use.shards.library_bytes);
  reply_databases(use.shards, reply);
  write_number(reply, "overhead.total", used - use.dataset());
  write_number(reply, "keys.count", keys);
  write_number(reply, "keys.bytes-per-key", keys == 0 ? 0 : net / keys);
  write_number(reply, "dataset.bytes", use.dataset());
  reply_ratio(reply, "dataset.percentage", percent(use.dataset(), net));
  reply_ratio(reply, "peak.percentage", percent(used, process.peak));
  write_number(reply, "allocator.allocated", used);
  write_number(reply, "allocator.active", process.active);
  write_number(reply, "allocator.resident", process.mapped);
  const auto reply_share = [&](const std::string& name, uint64_t a, uint64_t b) {
    reply_ratio(reply, name + ".ratio", quotient(a, b));
    write_number(reply, name + ".bytes", over(a, b));
  };
  reply_share("allocator-fragmentation", process.active, used);
  reply_share("allocator-rss", process.mapped, process.active);
  reply_share("rss-overhead", process.resident, process.mapped);
  reply_ratio(reply, "fragmentation", quotient(process.resident, used));
  write_number(reply, "fragmentation.bytes", over(process.resident, used));
}

// The thresholds are those of Redis. Source: Redis 7.2 getMemoryDoctorReport.
std::string memory_diagnosis(const MemoryUse& use) {
  constexpr uint64_t kLittle = 5 << 20, kMuchLost = 10 << 20, kClientBytes = 200 << 10;
  const MemoryStats& process = use.process;
  if (process.allocated < kLittle) return "There is hardly anything in memory yet.\n";
  std::string text;
  const auto report_if = [&](bool found, std::string_view advice) {
    if (found) fmt::format_to(std::back_inserter(text), "* {}\n", advice);
  };
  const auto loses = [&](uint64_t a, uint64_t b, double ratio) {
    return quotient(a, b) > ratio && over(a, b) > static_cast<int64_t>(kMuchLost);
  };
  report_if(quotient(process.peak, process.allocated) > 1.5,
            "Peak: memory use was at least 150% of what it is now. The allocator may have kept "
            "some of the freed memory; MEMORY PURGE returns it to the system.");
  report_if(
      loses(process.active, process.allocated, 1.1),
      "Fragmentation: more than a tenth of the allocator's pages is free space between values.");
  report_if(
      loses(process.mapped, process.active, 1.1),
      "Free pages: the allocator holds pages that are free. It gives them back after ten seconds, "
      "at once after MEMORY PURGE.");
  report_if(
      loses(process.resident, process.mapped, 1.1),
      "Beyond the allocator: the process holds much memory that is not the allocator's, as pages "
      "of the files that keys on disk are read from.");
  report_if(
      use.clients > 0 && use.shards.client_bytes / use.clients > kClientBytes,
      "Clients: their buffers take more than 200 KiB each. CLIENT LIST shows whose (tot-mem).");
  report_if(
      use.shards.cold_keys > 0 && process.limit != 0 && process.allocated * 10 > process.limit * 9,
      "Maxmemory: it is nearly reached, and some keys are on disk only. Commands on them wait for "
      "the disk.");
  return text.empty() ? "No problem was found.\n" : "What was found:\n\n" + text;
}

void memory_stats_command(CommandContext& context) {
  with_memory_use(context, &reply_memory_stats);
}

void memory_doctor_command(CommandContext& context) {
  with_memory_use(context, [](const MemoryUse& use, ReplyWriter& reply) {
    reply.verbatim("txt", memory_diagnosis(use));
  });
}

// This may take long, so it runs on the control thread.
void memory_malloc_stats_command(CommandContext& context) {
  ask_control(
      context, [](ServerControl&) { return runtime::allocator_report(); },
      [](ReplyWriter& reply, const std::string& report) {
        reply.verbatim("txt",
                       report.empty() ? "This allocator has no report." : std::string_view(report));
      });
}

void memory_purge_command(CommandContext& context) {
  ask_control(
      context,
      [](ServerControl&) {
        runtime::release_free_memory();
        return true;
      },
      [](ReplyWriter& reply, bool) { reply.ok(); });
}

// ---- the table's entries

constexpr CommandSpec kMemorySubcommands[] = {
    CommandSpec("doctor", 2, kConstantTime, {}, &memory_doctor_command, "", "4.0.0", "O(1)",
                "Explains in prose where memory is being wasted.", {.tips = kInfoTips}),
    help_spec<kMemoryHelp>("4.0.0"),
    CommandSpec("malloc-stats", 2, 0, {}, &memory_malloc_stats_command, "", "4.0.0",
                "Grows with the size of the heap.", "Passes on the allocator's own report.",
                {.tips = kInfoTips}),
    CommandSpec("purge", 2, 0, {}, &memory_purge_command, "", "4.0.0",
                "Grows with the size of the heap.",
                "Gives free pages back to the operating system.", {.tips = kAllShardsSucceedTips}),
    CommandSpec("stats", 2, kConstantTime, {}, &memory_stats_command, "", "4.0.0", "O(1)",
                "Breaks the memory in use down by purpose.", {.tips = kInfoTips}),
};

constexpr CommandSpec kMemoryCommands[] = {
    container_spec("memory", kMemorySubcommands, "4.0.0",
                   "Groups the commands that report and release memory."),
};

}  // namespace

void register_memory_commands(CommandTable& table) {
  table.add(command_group::kServer, 0, kMemoryCommands);
}

}  // namespace quorate::redis
