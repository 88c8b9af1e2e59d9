// LATENCY and its subcommands, which report the latency spikes of this node. Source: Redis 7.2
// latency.c.
#include <algorithm>
#include <array>
#include <fmt/format.h>
#include <iterator>
#include <ranges>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "quorate/engine/ask_shards.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/profiling/command_times.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"

namespace quorate::redis {
namespace {

constexpr std::array<std::string_view, 12> kLatencyHelp{
    "DOCTOR",
    "    Summarize the recorded latency spikes in prose.",
    "GRAPH <event>",
    "    Draw the spikes of <event> as ASCII art.",
    "HISTORY <event>",
    "    List the time and duration of each spike of <event>.",
    "LATEST",
    "    Report each event's newest and longest spike.",
    "RESET [<event> ...]",
    "    Discard the spikes of these events (default: all).",
    "HISTOGRAM [COMMAND ...]",
    "    Report a cumulative histogram of execution times per command (default: all).",
};

// Merges the events of all shards, and lets `write_reply` reply with them.
void with_events(CommandContext& context,
                 std::function<void(const LatencyEvents&, ReplyWriter&)> write_reply) {
  reply_from_shards<LatencyEvents, ShardEngine>(
      context, [](ShardEngine& engine) { return engine.times().events(); },
      [write_reply = std::move(write_reply)](ReplyWriter& reply,
                                             std::vector<LatencyEvents>& shards) {
        std::map<std::string, std::vector<LatencyEvent::Spike>> spikes;
        for (const LatencyEvents& events : shards) {
          for (const auto& [name, event] : events) {
            std::ranges::copy(event.spikes, std::back_inserter(spikes[name]));
          }
        }
        LatencyEvents all;
        for (auto& [name, of_all] : spikes) {
          std::ranges::stable_sort(of_all, {}, &LatencyEvent::Spike::at_s);
          for (const LatencyEvent::Spike& spike : of_all) all[name].add(spike);
        }
        for (const LatencyEvents& events : shards) {
          for (const auto& [name, event] : events) {
            all[name].longest_ms = std::max(all[name].longest_ms, event.longest_ms);
          }
        }
        write_reply(all, reply);
      });
}

std::string diagnosis(const LatencyEvents& events, uint64_t threshold_ms) {
  if (threshold_ms == 0) {
    return "Latency monitoring is off. To use it, set latency-monitor-threshold to a number of "
           "milliseconds with CONFIG SET.\n";
  }
  if (events.empty()) {
    return fmt::format("Nothing has taken longer than {} ms since the last reset.\n", threshold_ms);
  }
  std::string text = fmt::format("What took longer than {} ms:\n\n", threshold_ms);
  for (const auto& [name, event] : events) {
    uint64_t sum = 0;
    for (const LatencyEvent::Spike& spike : event.spikes) sum += spike.ms;
    fmt::format_to(std::back_inserter(text),
                   "{}: {} latency spikes, {} ms on average, {} ms at worst.\n", name,
                   event.spikes.size(), sum / event.spikes.size(), event.longest_ms);
  }
  return text + "\nSLOWLOG GET shows which commands they were.\n";
}

// Formats an age compactly: "5s", "12m", "3h", "2d".
std::string age(uint64_t seconds) {
  for (const auto& [unit, length] : {std::pair('d', 86'400), {'h', 3'600}, {'m', 60}}) {
    const auto unit_s = static_cast<uint64_t>(length);
    if (seconds >= unit_s) return std::to_string(seconds / unit_s) + unit;
  }
  return std::to_string(seconds) + 's';
}

// A column for each spike, the newest on the right, with its age written downwards below it.
std::string graph_of(std::string_view name, const LatencyEvent& event, uint64_t now_s) {
  constexpr uint64_t kRows = 4;
  const auto [low, high] =
      std::ranges::minmax(event.spikes | std::views::transform(&LatencyEvent::Spike::ms));
  std::string text = fmt::format("{} - high {} ms, low {} ms (all time high {} ms)\n{:->80}\n",
                                 name, high, low, event.longest_ms, "");
  for (uint64_t row = kRows; row > 0; --row) {
    for (const LatencyEvent::Spike& spike : event.spikes) {
      const uint64_t height = high == low ? 1 : 1 + (spike.ms - low) * (kRows - 1) / (high - low);
      text += height >= row ? '#' : ' ';
    }
    text += '\n';
  }
  std::vector<std::string> ages;
  ages.reserve(event.spikes.size());
  for (const LatencyEvent::Spike& spike : event.spikes) {
    ages.push_back(age(now_s - std::min(now_s, spike.at_s)));
  }
  const size_t longest = std::ranges::max(ages, {}, &std::string::size).size();
  for (size_t line = 0; line < longest; ++line) {
    text += '\n';
    for (const std::string& of : ages) text += line < of.size() ? of[line] : ' ';
  }
  return text + '\n';
}

void reply_histogram(const coordinator::LatencyHistogram& times, ReplyWriter& reply) {
  std::vector<std::pair<int64_t, int64_t>> buckets;
  int64_t before = 0;
  for (int bits = 0; before < static_cast<int64_t>(times.total()); ++bits) {
    const auto below = static_cast<int64_t>(times.below_power(bits));
    if (below > before) buckets.emplace_back(int64_t{1} << bits, below);
    before = below;
  }
  reply.map(2);
  write_number(reply, "calls", times.total());
  reply.bulk("histogram_usec");
  reply.map(buckets.size());
  for (const auto& [bound, count] : buckets) {
    reply.integer(bound);
    reply.integer(count);
  }
}

// Returns the named commands and their subcommands, or all commands if none is named.
std::vector<const CommandSpec*> commands_named(const CommandTable& commands, Args names) {
  std::vector<const CommandSpec*> found;
  const auto add = [&](const CommandSpec& spec) {
    if (!std::ranges::contains(found, &spec)) found.push_back(&spec);
    for (const CommandSpec& subcommand : spec.subcommands) found.push_back(&subcommand);
  };
  if (names.empty()) std::ranges::for_each(commands.commands(), add);
  for (const std::string_view name : names) {
    const CommandSpec* const spec = commands.find_full(name);
    if (spec != nullptr) add(*spec);
  }
  return found;
}

void latency_latest_command(CommandContext& context) {
  with_events(context, [](const LatencyEvents& events, ReplyWriter& reply) {
    reply.array(events.size());
    for (const auto& [name, event] : events) {
      reply.array(4);
      reply.bulk(name);
      reply.integer(static_cast<int64_t>(event.spikes.back().at_s));
      reply.integer(static_cast<int64_t>(event.spikes.back().ms));
      reply.integer(static_cast<int64_t>(event.longest_ms));
    }
  });
}

void latency_history_command(CommandContext& context) {
  with_events(context, [name = std::string(context.args[2])](const LatencyEvents& events,
                                                             ReplyWriter& reply) {
    const auto event = events.find(name);
    if (event == events.end()) return reply.array(0);
    reply.array(event->second.spikes.size());
    for (const LatencyEvent::Spike& spike : event->second.spikes) {
      reply.array(2);
      reply.integer(static_cast<int64_t>(spike.at_s));
      reply.integer(static_cast<int64_t>(spike.ms));
    }
  });
}

void latency_reset_command(CommandContext& context) {
  using Names = std::set<std::string>;
  const Args args = context.args.subspan(2);
  reply_from_shards<Names, ShardEngine>(
      context,
      [wanted = Names(args.begin(), args.end())](ShardEngine& engine) {
        Names gone;
        std::erase_if(engine.times().events(), [&](const auto& event) {
          const bool goes = wanted.empty() || wanted.contains(event.first);
          if (goes) gone.insert(event.first);
          return goes;
        });
        return gone;
      },
      [](ReplyWriter& reply, std::vector<Names>& shards) {
        for (size_t i = 1; i < shards.size(); ++i) shards[0].merge(shards[i]);
        reply.integer(static_cast<int64_t>(shards[0].size()));
      });
}

void latency_doctor_command(CommandContext& context) {
  const uint64_t threshold_ms = context.env.settings().latency_threshold_ms;
  with_events(context, [threshold_ms](const LatencyEvents& events, ReplyWriter& reply) {
    reply.verbatim("txt", diagnosis(events, threshold_ms));
  });
}

void latency_graph_command(CommandContext& context) {
  with_events(context, [name = std::string(context.args[2]), now_s = context.now_ms() / 1000](
                           const LatencyEvents& events, ReplyWriter& reply) {
    const auto event = events.find(name);
    if (event == events.end()) {
      return reply.error("ERR No samples available for event '" + name + "'");
    }
    reply.verbatim("txt", graph_of(name, event->second, now_s));
  });
}

void latency_histogram_command(CommandContext& context) {
  const auto wanted = commands_named(context.env.commands(), context.args.subspan(2));
  reply_from_shards<CommandLatencies, ShardEngine>(
      context, [](ShardEngine& engine) { return engine.times().latencies(); },
      [wanted](ReplyWriter& reply, std::vector<CommandLatencies>& shards) {
        CommandLatencies& all = shards[0];
        for (size_t i = 1; i < shards.size(); ++i) {
          for (const auto& [id, times] : shards[i]) all[id].add(times);
        }
        const auto was_called = [&](const CommandSpec* spec) { return all.contains(spec->id); };
        reply.map(static_cast<size_t>(std::ranges::count_if(wanted, was_called)));
        for (const CommandSpec* spec : wanted) {
          if (!was_called(spec)) continue;
          reply.bulk(spec->full_name);
          reply_histogram(all[spec->id], reply);
        }
      });
}

// ---- the table's entries

constexpr std::string_view kTipsOfEachNode[] = {
    "nondeterministic_output",
    "request_policy:all_nodes",
    "response_policy:special",
};

constexpr CommandSpec kLatencySubcommands[] = {
    CommandSpec("doctor", 2, kDiagnosis | kConstantTime, {}, &latency_doctor_command, "", "2.8.13",
                "O(1)", "Summarizes the recorded latency spikes in prose.",
                {.tips = kTipsOfEachNode}),
    CommandSpec("graph", 3, kDiagnosis | kConstantTime, {}, &latency_graph_command, "event",
                "2.8.13", "O(1)", "Draws one event's latency spikes as ASCII art.",
                {.tips = kTipsOfEachNode}),
    help_spec<kLatencyHelp>("2.8.13"),
    CommandSpec("histogram", -2, kDiagnosis, {}, &latency_histogram_command, "command?*", "7.0.0",
                "O(N) for N reported commands",
                "Reports a cumulative histogram of execution times for each command.",
                {.tips = kTipsOfEachNode}),
    CommandSpec("history", 3, kDiagnosis | kConstantTime, {}, &latency_history_command, "event",
                "2.8.13", "O(1)", "Lists the time and duration of one event's latency spikes.",
                {.tips = kTipsOfEachNode}),
    CommandSpec("latest", 2, kDiagnosis | kConstantTime, {}, &latency_latest_command, "", "2.8.13",
                "O(1)", "Reports each event's newest and longest latency spike.",
                {.tips = kTipsOfEachNode}),
    CommandSpec("reset", -2, kDiagnosis | kConstantTime, {}, &latency_reset_command, "event?*",
                "2.8.13", "O(1)", "Discards the recorded spikes of the named events, or of all.",
                {.tips = kAllNodesSucceedTips}),
};

constexpr CommandSpec kLatencyCommands[] = {
    container_spec("latency", kLatencySubcommands, "2.8.13",
                   "Groups the commands that report latency."),
};

}  // namespace

void register_latency_commands(CommandTable& table) {
  table.add(command_group::kServer, 0, kLatencyCommands);
}

}  // namespace quorate::redis
