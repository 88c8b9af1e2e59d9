// The thresholds and the order of the diagnosis, for states that are hard to bring about on real
// servers. redis-compat/operations/status_test.py tests it on those.
#include "commands/admin/diagnosis.h"

#include <fmt/format.h>
#include <gtest/gtest.h>
#include <string>
#include <vector>

#include "quorate/tools/status/status_tool.h"

namespace quorate::redis {
namespace {

using DiagnosisLines = std::vector<std::string>;

// Returns a cluster of live members at the ports 1, 2 and so on. Each text has fields of INFO,
// with spaces between them.
ClusterStatus status_with_info(const std::vector<std::string>& texts) {
  ClusterStatus status{.members = {}, .replicas = 1};
  for (const std::string& text : texts) {
    std::string info = "readiness:ready\r\n";
    for (const char byte : text) info += byte == ' ' ? "\r\n" : std::string(1, byte);
    MemberReport member{.node = {}, .report = NodeReport("", info), .readiness = "ready"};
    member.node.address = {"10.0.0.1", static_cast<uint16_t>(status.members.size() + 1), 0};
    status.members.push_back(member);
  }
  return status;
}

DiagnosisLines diagnosis_lines(const ClusterStatus& status) {
  DiagnosisLines lines;
  for (const Problem& problem : diagnose(status)) {
    lines.push_back(fmt::format("{}: {}", runtime::name_of(problem.severity), problem.headline));
  }
  return lines;
}

std::string disk_info(uint64_t free_mib, uint64_t total_mib) {
  return fmt::format("disk_free_bytes:{} disk_total_bytes:{}", free_mib << 20, total_mib << 20);
}

TEST(Diagnosis, ADiskIsShortOnlyByShareAndByBytesAndTheFullestComesFirst) {
  const ClusterStatus status =
      status_with_info({disk_info(50'000, 4'000'000), disk_info(200, 256), disk_info(5000, 100'000),
                        disk_info(500, 100'000), ""});
  EXPECT_EQ(diagnosis_lines(status),
            (DiagnosisLines{"critical: The disk of 10.0.0.1:4 is nearly full.",
                            "warning: The disk of 10.0.0.1:3 is nearly full."}));
  EXPECT_EQ(status.summary().at(3).second, "200 MiB free of 256 MiB on 10.0.0.1:2 (the least)");
}

TEST(Diagnosis, AnUpgradeHasItsStateAndItsNextStep) {
  ClusterStatus status = status_with_info({"quorate_version:0.9.0 coordinated_slots:16384",
                                           "quorate_version:0.9.0", "quorate_version:0.14.0"});
  EXPECT_EQ(
      diagnosis_lines(status),
      DiagnosisLines{"notice: An upgrade is under way: version 0.14.0 runs on 1 of 3 nodes."});
  EXPECT_EQ(diagnose(status).at(0).advice, "Restart 10.0.0.1:2 with version 0.14.0 next.");
  status.members[2].readiness = "returning";
  EXPECT_TRUE(diagnose(status).back().advice.starts_with("Wait until"));

  status = status_with_info({"quorate_version:0.14.0", "quorate_version:0.14.0"});
  EXPECT_EQ(diagnosis_lines(status), DiagnosisLines());
  status.members[1].node.data_format = cluster::kNewestDataFormat - 1;
  EXPECT_TRUE(diagnose(status).at(0).command.ends_with("hold-data-format no NODES ALL"));
}

TEST(Diagnosis, ASaturatedThreadGetsTheAdviceThatFitsTheCores) {
  const auto advice = [](unsigned cores, unsigned io_threads, unsigned shard_ms, unsigned io_ms) {
    const auto info = [&](uint64_t second, uint64_t shard, uint64_t io) {
      return fmt::format(
          "server_time_usec:{}000000\r\nthreads:1\r\nusable_cores:{}\r\nrunning_io_threads:{}\r\n"
          "thread_shard-0:busy_usec={}\r\nthread_io-1:busy_usec={}\r\n",
          second, cores, io_threads, shard * 1000, io * 1000);
    };
    ClusterStatus status = status_with_info({""});
    status.members[0].report = NodeReport(info(1, 0, 0), info(2, shard_ms, io_ms));
    const std::vector<Problem> problems = diagnose(status);
    if (problems.empty()) return std::string();
    return problems[0].command.empty() ? problems[0].advice : problems[0].command;
  };
  EXPECT_EQ(advice(8, 0, 850, 0), "");
  EXPECT_EQ(advice(8, 0, 950, 0), "redis-cli -h 10.0.0.1 -p 1 CONFIG SET io-threads 7");
  EXPECT_EQ(advice(8, 2, 300, 950), "redis-cli -h 10.0.0.1 -p 1 CONFIG SET io-threads 4");
  EXPECT_TRUE(advice(4, 2, 300, 950).contains("more cores"));
  EXPECT_TRUE(advice(2, 0, 950, 0).contains("more cores for I/O threads"));
  EXPECT_TRUE(advice(8, 6, 950, 300).contains("raise `threads`"));
}

TEST(Diagnosis, TheSourceIsDescribedByTheMemberWithTheLink) {
  const std::string master = "master_host:old master_port:6379 master_link_status:up ";
  const std::string other = master + "master_last_io_seconds_ago:-1";
  const std::string linked =
      master + "master_link_here:1 master_shards:3 master_lag_bytes:33554432 ";
  const ClusterStatus lagging = status_with_info({other, linked + "master_shards_up:3"});
  EXPECT_EQ(diagnosis_lines(lagging),
            DiagnosisLines{"warning: Replication is 32 MiB behind old:6379."});
  EXPECT_EQ(lagging.summary().at(4).second, "old:6379, 3 of 3 masters linked, lag 32 MiB");
  EXPECT_EQ(diagnosis_lines(status_with_info({other, linked + "master_shards_up:2"})),
            DiagnosisLines{"warning: Only 2 of the 3 masters of old:6379 are linked."});
  EXPECT_EQ(status_with_info({other}).summary().at(4).second, "old:6379, link up, lag unknown");
}

TEST(Diagnosis, TheNewestRestorePointOfAnyMemberCounts) {
  const std::string now = "server_time_usec:10000000000 ";
  const std::string stale = now + "backup_last_time:1000", recent = now + "backup_last_time:9900";
  EXPECT_EQ(diagnosis_lines(status_with_info({stale, recent + " backup_clients:1"})),
            DiagnosisLines{});
  EXPECT_EQ(diagnosis_lines(status_with_info({stale, recent})),
            DiagnosisLines{"warning: The backup's last restore point is 100 s old."});
}

TEST(Diagnosis, FewerMembersThanReplicasAreAWarning) {
  ClusterStatus status = status_with_info({"slots_under_replicated:16384", ""});
  status.replicas = 3;
  EXPECT_EQ(diagnosis_lines(status), DiagnosisLines{"warning: Keys have 2 copies instead of 3."});
}

TEST(Diagnosis, ARefusedMemberIsNotCalledDown) {
  const std::string id = object::node_id_text({});
  ClusterStatus status = status_with_info({"refused_member_" + id + ":secret", ""});
  status.members[1].node.liveness = cluster::Liveness::dead;
  EXPECT_EQ(diagnosis_lines(status),
            DiagnosisLines{"critical: Node 10.0.0.1:2 runs, but its connections are refused."});
}

TEST(Diagnosis, AContainerNeedsALimitThatFits) {
  const std::string limit = "container_memory_limit:100 ";
  EXPECT_EQ(
      diagnosis_lines(status_with_info({limit + "container_memory_needed:100",
                                        limit + "derived_memory_limit:25 used_memory:90",
                                        limit + "container_memory_needed:101",
                                        limit + "used_memory:10", limit + "used_memory:90"})),
      (DiagnosisLines{"warning: The maxmemory of 10.0.0.1:3 does not fit its container.",
                      "warning: Nothing keeps 10.0.0.1:5 within its container's memory limit.",
                      "notice: Nothing keeps 10.0.0.1:4 within its container's memory limit."}));
}

TEST(Diagnosis, SilenceIsAWarning) {
  ClusterStatus status = status_with_info({"", "", ""});
  status.members[2].report = {};
  status.members[2].readiness.clear();
  EXPECT_EQ(diagnosis_lines(status),
            DiagnosisLines{"warning: No status has arrived from 10.0.0.1:3."});
}

TEST(Diagnosis, TheScreenHasNoControlCharactersOfTheServer) {
  const auto screen =
      status_screen("*4\r\n+healthy\r\n:0\r\n+summary\r\n*2\r\n+source\r\n$6\r\n\x1b[2J\n\x9b\r\n");
  EXPECT_TRUE(screen.value_or(StatusScreen()).text.contains("source    ?[2J??\n"));
  EXPECT_FALSE(status_screen("+OK\r\n"));
}

}  // namespace
}  // namespace quorate::redis
