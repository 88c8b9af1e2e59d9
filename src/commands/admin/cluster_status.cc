#include "commands/admin/cluster_status.h"

#include <algorithm>
#include <fmt/format.h>

#include "quorate/runtime/readable_numbers.h"

#include "commands/admin/region_diagnosis.h"

namespace quorate::redis {
namespace {

// A member without the link knows only whether it is up.
bool has_master_link(const NodeReport& report) {
  if (report.has("master_link_here")) return report.number("master_link_here") == 1;
  return report.has("master_link_down_since_seconds") ||
         (report.has("master_host") && report.text("master_last_io_seconds_ago") != "-1");
}

std::string nodes_summary(const ClusterStatus& status) {
  const auto healthy = std::ranges::count_if(
      status.members, [](const MemberReport& member) { return member.node.healthy(); });
  return fmt::format("{} of {} healthy", healthy, status.members.size());
}

std::string keys_summary(const NodeReport& report) {
  uint64_t keys = 0;
  for (const std::string_view database : report.fields("db")) {
    keys += report.number(database, "keys");
  }
  const bool partial = report.number("slots_without_quorum") != 0 || report.number("loading") != 0;
  return (partial ? "at least " : "") + runtime::readable_count(keys);
}

std::string slots_summary(const ClusterStatus& status) {
  if (status.members.size() == 1 && status.own().readiness == "joining") {
    return "unknown until this node has joined";
  }
  const uint64_t lacking = status.largest("slots_under_replicated");
  const uint64_t unwritable = status.largest("slots_without_quorum");
  const size_t copies = status.copies();
  const std::string all = runtime::readable_count(object::kSlots);
  if (lacking == 0 || (unwritable == 0 && status.has_only_healthy_members())) {
    return fmt::format("all {} have {} {}", all, copies, copies == 1 ? "copy" : "copies");
  }
  std::string text = fmt::format("{} of {} lack copies", runtime::readable_count(lacking), all);
  if (unwritable != 0) text += ", " + runtime::readable_count(unwritable) + " cannot be written";
  return text;
}

std::string disk_summary(const ClusterStatus& status) {
  const MemberReport* fullest = nullptr;
  const auto free = [](const MemberReport& of) { return of.report.number("disk_free_bytes"); };
  for (const MemberReport& member : status.members) {
    if (!member.report.has("disk_free_bytes")) continue;
    if (fullest == nullptr || free(member) < free(*fullest)) fullest = &member;
  }
  if (fullest == nullptr) return "unknown";
  return fmt::format(
      "{} free of {}{}", runtime::readable_bytes(free(*fullest)),
      runtime::readable_bytes(fullest->report.number("disk_total_bytes")),
      status.members.size() == 1 ? "" : " on " + fullest->address() + " (the least)");
}

std::string source_summary(const std::optional<ClusterStatus::Source>& source) {
  if (!source) return "none";
  std::string text = source->address;
  if (source->shards > 1) {
    text += fmt::format(", {} of {} masters linked", source->shards_up, source->shards);
  } else if (!source->full_sync) {
    text += source->link_up ? ", link up" : ", link down";
  }
  if (source->full_sync) return text + ", full sync in progress";
  if (!source->link_up) return text;
  return text + ", lag " +
         (source->lag_bytes ? runtime::readable_bytes(*source->lag_bytes) : "unknown");
}

std::string backup_summary(const ClusterStatus::Backup& backup) {
  if (!backup.age_s) return backup.clients == 0 ? "none seen" : "running, no restore point yet";
  return fmt::format("{}, last restore point {} ago",
                     backup.clients == 0 ? "not connected" : "running",
                     runtime::readable_duration(static_cast<double>(*backup.age_s)));
}

}  // namespace

size_t ClusterStatus::copies() const {
  const auto has_slots = [](const MemberReport& of) {
    return of.node.status != cluster::MemberStatus::joining;
  };
  return std::min<size_t>(replicas, static_cast<size_t>(std::ranges::count_if(members, has_slots)));
}

bool ClusterStatus::has_only_healthy_members() const {
  return std::ranges::all_of(members, [](const MemberReport& of) { return of.node.healthy(); });
}

uint64_t ClusterStatus::largest(std::string_view field) const {
  uint64_t value = 0;
  for (const MemberReport& member : members) value = std::max(value, member.report.number(field));
  return value;
}

uint64_t ClusterStatus::lag_ms(const MemberReport& member) const {
  const std::string peer = "peer_" + object::node_id_text(member.node.id);
  uint64_t lag = 0;
  for (const MemberReport& sender : members)
    lag = std::max(lag, sender.report.number(peer, "lag_ms"));
  return lag;
}

std::optional<ClusterStatus::Source> ClusterStatus::source() const {
  if (!own().report.has("master_host")) return std::nullopt;
  const auto linked = std::ranges::find_if(members, has_master_link, &MemberReport::report);
  const NodeReport& report = linked == members.end() ? own().report : linked->report;
  Source source{
      .address = fmt::format("{}:{}", report.text("master_host"), report.text("master_port")),
      .link_up = report.text("master_link_status") == "up",
      .full_sync = report.number("master_sync_in_progress") != 0};
  if (linked == members.end()) return source;
  source.linked = &*linked;
  source.shards = report.number("master_shards");
  source.shards_up = report.number("master_shards_up");
  const uint64_t read = report.number("slave_read_repl_offset");
  source.lag_bytes = report.has("master_lag_bytes")
                         ? report.number("master_lag_bytes")
                         : read - std::min(read, report.number("slave_repl_offset"));
  return source;
}

ClusterStatus::Backup ClusterStatus::backup() const {
  Backup backup;
  for (const MemberReport& member : members) {
    backup.clients += member.report.number("backup_clients");
    const uint64_t stored_s = member.report.number("backup_last_time");
    if (stored_s == 0) continue;
    // Both times are from the clock of that member.
    const uint64_t now_s = member.report.number("server_time_usec") / 1'000'000;
    const uint64_t age_s = now_s - std::min(now_s, stored_s);
    if (backup.age_s && *backup.age_s <= age_s) continue;
    backup.age_s = age_s;
    backup.served = &member;
  }
  return backup;
}

std::vector<std::pair<std::string_view, std::string>> ClusterStatus::summary() const {
  std::vector<std::pair<std::string_view, std::string>> lines{
      {"nodes", nodes_summary(*this)},      {"keys", keys_summary(own().report)},
      {"slots", slots_summary(*this)},      {"disk", disk_summary(*this)},
      {"source", source_summary(source())}, {"backup", backup_summary(backup())}};
  // Only a cluster with a single leader reports one.
  if (members.size() > 1 && own().report.has("coordinator")) {
    lines.emplace(lines.begin() + 1, "coordinator", own().report.text("coordinator"));
  }
  if (std::string regions = regions_summary(*this); !regions.empty()) {
    lines.emplace(lines.begin(), "region", own().report.text("region"));
    lines.emplace_back("regions", std::move(regions));
  }
  return lines;
}

}  // namespace quorate::redis
