#include "http/metric_histograms.h"

#include <fmt/format.h>
#include <iterator>
#include <string_view>

namespace quorate::redis {
namespace {

// Every series has the same bounds, so that Prometheus can add those of different nodes and
// commands: the powers of two from 1 µs to about 4 s.
constexpr int kLargestBoundBits = 22;

struct HistogramFamily {
  std::string_view name, help;
  double us_per_unit;
};

// redis_exporter has this name and unit.
constexpr HistogramFamily kCommandHistograms{"redis_commands_latencies_usec",
                                             "Time that a command ran, in microseconds.", 1};
constexpr HistogramFamily kQuorumReadHistogram{"quorate_quorum_read_duration_seconds",
                                               "Time until a replica responded to a quorum read.",
                                               1e6};
constexpr HistogramFamily kQuorumWriteHistogram{
    "quorate_quorum_write_duration_seconds", "Time until a batch of writes had its quorum.", 1e6};

void append_histogram_head(std::string& text, const HistogramFamily& family) {
  fmt::format_to(std::back_inserter(text), "# HELP {0} {1}\n# TYPE {0} histogram\n", family.name,
                 family.help);
}

// `label` is empty, or has the form name="value".
void append_histogram(std::string& text, const HistogramFamily& family, const std::string& label,
                      const coordinator::LatencyHistogram& histogram) {
  const auto out = std::back_inserter(text);
  const auto in_unit = [&](uint64_t us) { return static_cast<double>(us) / family.us_per_unit; };
  const std::string bucket =
      fmt::format("{}_bucket{{{}{}le=", family.name, label, label.empty() ? "" : ",");
  for (int bits = 0; bits <= kLargestBoundBits; ++bits) {
    fmt::format_to(out, "{}\"{}\"}} {}\n", bucket, in_unit(uint64_t{1} << bits),
                   histogram.below_power(bits));
  }
  fmt::format_to(out, "{}\"+Inf\"}} {}\n", bucket, histogram.total());
  const std::string labels = label.empty() ? "" : "{" + label + "}";
  fmt::format_to(out, "{0}_sum{1} {2}\n{0}_count{1} {3}\n", family.name, labels,
                 in_unit(histogram.sum_us()), histogram.total());
}

}  // namespace

std::string histograms_text(const NodeStats& stats) {
  std::string text;
  append_histogram_head(text, kCommandHistograms);
  const auto append_command = [&](const CommandSpec& spec) {
    const auto at = stats.shards.latencies.find(spec.id);
    if (at == stats.shards.latencies.end()) return;
    append_histogram(text, kCommandHistograms, fmt::format("cmd=\"{}\"", spec.full_name),
                     at->second);
  };
  for (const CommandSpec& spec : stats.commands.commands()) {
    append_command(spec);
    for (const CommandSpec& subcommand : spec.subcommands) append_command(subcommand);
  }
  append_histogram_head(text, kQuorumReadHistogram);
  append_histogram(text, kQuorumReadHistogram, "", stats.shards.cluster.read_latency);
  append_histogram_head(text, kQuorumWriteHistogram);
  append_histogram(text, kQuorumWriteHistogram, "", stats.shards.cluster.write_latency);
  return text;
}

}  // namespace quorate::redis
