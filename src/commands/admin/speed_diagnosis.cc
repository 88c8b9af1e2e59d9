#include "commands/admin/speed_diagnosis.h"

#include <algorithm>
#include <fmt/format.h>
#include <utility>

#include "quorate/commands/admin/info_section.h"
#include "quorate/commands/admin/readiness.h"
#include "quorate/runtime/readable_numbers.h"

namespace quorate::redis {
namespace {

using runtime::readable_bytes;
using runtime::readable_duration;

constexpr uint64_t kSyncLagMsMax = 2000;
constexpr double kSlowWriteS = 0.02;
constexpr double kSlowCommandS = 0.001, kSlowCommandThreadShare = 0.1;
constexpr double kSaturatedThreadShare = 0.9;
constexpr double kDiskReadsPerSecondMax = 100;
constexpr double kSpanningWritesPerSecondMax = 20;
constexpr uint64_t kColocatedKeysMax = 1'000'000;

// Returns the largest share of the window for which a thread of that kind was busy.
double busiest_share(const NodeReport& report, std::string_view prefix) {
  double busiest = 0;
  for (const std::string_view field : report.fields(prefix)) {
    busiest = std::max(busiest, report.rate(field, "busy_usec") / 1e6);
  }
  return std::min(busiest, 1.0);
}

class SpeedDiagnosis {
 public:
  explicit SpeedDiagnosis(const ClusterStatus& status) : status_(status) {}

  std::vector<Problem> run() && {
    for (const MemberReport& member : status_.members) check_latency(member);
    for (const MemberReport& member : status_.members) check_threads(member);
    check_spanning_writes();
    check_colocation();
    return std::move(problems_);
  }

 private:
  void check_latency(const MemberReport& member);
  void check_threads(const MemberReport& member);
  void check_spanning_writes();
  void check_colocation();
  void add(std::string headline, std::string advice, std::string command = {}) {
    problems_.push_back(
        {Problem::Severity::notice, std::move(headline), std::move(advice), std::move(command)});
  }

  const ClusterStatus& status_;
  std::vector<Problem> problems_;
};

void SpeedDiagnosis::check_latency(const MemberReport& member) {
  const NodeReport& report = member.report;
  const std::string address = member.address();
  const double wait_s =
      quotient(report.increase("quorum_write_wait_usec"), report.increase("quorum_write_waits")) /
      1e6;
  if (wait_s > kSlowWriteS) {
    const ReportedMembers lagging = lagging_behind(status_, member, kSlowWriteS);
    add(fmt::format("Writes on {} wait {} for their quorum.", address, readable_duration(wait_s)),
        lagging.empty() ? "Other nodes, or the links to them, are slow."
                        : fmt::format("They wait for {}.", addresses_of(lagging)));
  }
  const uint64_t unsynced_ms = report.number("journal_sync_lag_ms");
  if (unsynced_ms > kSyncLagMsMax) {
    add(fmt::format("Changes on {} have not been synced for {}.", address,
                    readable_duration(quotient(unsynced_ms, 1000))),
        "Its disk is slow, unless appendfsync is `no`.");
  }
  constexpr std::string_view kCommandPrefix = "cmdstat_";
  for (const std::string_view field : report.fields(kCommandPrefix)) {
    const double share = report.rate(field, "usec") / 1e6;
    const double each_s =
        quotient(report.increase(field, "usec"), report.increase(field, "calls")) / 1e6;
    if (share <= kSlowCommandThreadShare || each_s <= kSlowCommandS) continue;
    add(fmt::format("The command {} delays others on {}.", field.substr(kCommandPrefix.size()),
                    address),
        fmt::format(
            "Each call takes {}, together {:.0f} % of a thread. This lists the slowest calls:",
            readable_duration(each_s), share * 100),
        redis_cli(member, "SLOWLOG GET"));
  }
  const double reads = report.rate("loaded_keys");
  if (reads > kDiskReadsPerSecondMax && report.number("maxmemory") != 0) {
    add(fmt::format("Node {} reads {:.0f} keys per second from disk.", address, reads),
        fmt::format("Not all keys in use fit into its maxmemory of {}.",
                    readable_bytes(report.number("maxmemory"))));
  }
}

void SpeedDiagnosis::check_threads(const MemberReport& member) {
  if (member.readiness != kReady) return;
  const NodeReport& report = member.report;
  const uint64_t cores = report.number("usable_cores");
  const uint64_t io_threads = report.number("running_io_threads");
  const uint64_t spare_cores = cores - std::min(cores, report.number("threads") + io_threads + 1);
  const auto headline = [&](std::string_view thread, double share) {
    return fmt::format("{} of {} is {:.0f} % busy, and limits its throughput.", thread,
                       member.address(), 100 * share);
  };
  const double shard = busiest_share(report, "thread_shard-");
  const double io = busiest_share(report, "thread_io-");
  if (std::max(shard, io) < kSaturatedThreadShare) return;
  if (io > shard && spare_cores == 0) {
    add(headline("An I/O thread", io), "Pipeline requests, or give the node more cores.");
  } else if (io > shard) {
    add(headline("An I/O thread", io), "There is a core to spare for another one:",
        redis_cli(member, fmt::format("CONFIG SET io-threads {}", io_threads + 2)));
  } else if (io_threads == 0 && spare_cores >= 2) {
    add(headline("A shard thread", shard), "I/O threads can take over its sockets:",
        redis_cli(member, fmt::format("CONFIG SET io-threads {}", std::min(spare_cores, 8UL) + 1)));
  } else if (io_threads == 0) {
    add(headline("A shard thread", shard),
        fmt::format("Pipeline requests, or give the node more cores for I/O threads. It has {}.",
                    cores));
  } else {
    add(headline("A shard thread", shard),
        "Pipeline requests, and spread reads over the nodes. If most commands have one key, raise "
        "`threads`, as the manual's page on sizing describes.");
  }
}

// The cluster is not healthy if a rule would spare it these costs.
void SpeedDiagnosis::check_spanning_writes() {
  double rate = 0, highest = 0;
  std::string_view rule;
  for (const MemberReport& member : status_.members) {
    const double own = member.report.rate("spanning_writes");
    rate += own;
    if (own <= highest || !member.report.has("colocation_suggested_rule")) continue;
    highest = own;
    rule = member.report.text("colocation_suggested_rule");
  }
  const size_t members = status_.members.size();
  if (rate < kSpanningWritesPerSecondMax || members < std::max(status_.replicas, 2U)) return;
  const bool is_distributed = members > status_.replicas;
  add(fmt::format("{:.0f} writes a second have keys in several slots.", rate),
      fmt::format("{} distributed transactions, which cost several times as much as writes in one "
                  "slot. {}",
                  is_distributed
                      ? "They are"
                      : "That is cheap with one coordinator. With another node they become",
                  rule.empty() ? "A hash tag or DYN.COLOCATE keeps related keys together."
                               : "This keeps their keys together, if those fit on one node:"),
      rule.empty() ? "" : redis_cli(status_.own(), fmt::format("DYN.COLOCATE ADD '{}'", rule)));
  if (is_distributed && !rule.empty()) problems_.back().severity = Problem::Severity::warning;
}

void SpeedDiagnosis::check_colocation() {
  if (status_.largest("colocation_in_progress") != 0) {
    add("A colocation rule is moving keys.",
        "Their first use is slower, and dumps and restore points wait until all have moved.");
  }
  const uint64_t keys = status_.largest("colocation_largest_slot_keys");
  if (keys <= kColocatedKeysMax || status_.members.size() <= status_.replicas) return;
  add(fmt::format("One slot has {} keys.", runtime::readable_count(keys)),
      "Further nodes take none of them. If a colocation rule is too broad, replace it:",
      redis_cli(status_.own(), "DYN.COLOCATE LIST"));
}

}  // namespace

std::vector<Problem> diagnose_speed(const ClusterStatus& status) {
  return SpeedDiagnosis(status).run();
}

}  // namespace quorate::redis
