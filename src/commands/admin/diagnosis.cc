#include "commands/admin/diagnosis.h"

#include <algorithm>
#include <cmath>
#include <fmt/format.h>
#include <functional>
#include <utility>

#include "quorate/commands/admin/info_section.h"
#include "quorate/engine/container_rule.h"
#include "quorate/object/counter.h"
#include "quorate/runtime/readable_numbers.h"
#include "quorate/runtime/utc_time.h"

#include "commands/admin/database_diagnosis.h"
#include "commands/admin/region_diagnosis.h"
#include "commands/admin/speed_diagnosis.h"
#include "commands/admin/upgrade_diagnosis.h"

namespace quorate::redis {
namespace {

using cluster::Liveness;
using cluster::MemberStatus;
using runtime::readable_bytes;
using runtime::readable_count;
using runtime::readable_duration;

// A disk is short of space if both its free share and its free bytes are below the limits. The
// rules in conf/monitoring/alerts.yml use the same thresholds as this file.
struct DiskLimit {
  double share;
  uint64_t bytes;
};
constexpr DiskLimit kDiskLow{0.1, uint64_t{10} << 30}, kDiskNearlyFull{0.02, uint64_t{1} << 30};
constexpr uint64_t kSourceLagBytesMax = uint64_t{16} << 20;
// A backup that is connected may be receiving a new base.
constexpr uint64_t kAbsentBackupAgeMaxS = 60, kRunningBackupAgeMaxS = 600;
constexpr uint64_t kPeerLagMsMax = 5000;
constexpr double kContainerShareMax = 0.75;
constexpr uint64_t kCertificateWarningS = 14 * 86'400;
constexpr size_t kNamedMembersMax = 3;

bool is_short_of_disk(const NodeReport& report, const DiskLimit& limit) {
  const uint64_t free = report.number("disk_free_bytes");
  return report.has("disk_free_bytes") && free < limit.bytes &&
         quotient(free, report.number("disk_total_bytes")) < limit.share;
}

// Describes the first long-running task of a member in a sentence that follows another one.
std::string progress_sentence(const NodeReport& report) {
  const auto tasks = report.fields("progress_");
  if (tasks.empty()) return {};
  const std::string_view task = tasks.front();
  const uint64_t all = report.number(task, "all"), left_s = report.number(task, "seconds_left");
  if (all == 0) return {};
  return fmt::format(" It has done {:.0f} %{}.", percent(report.number(task, "done"), all),
                     left_s == 0 ? ""
                                 : ", and needs about " +
                                       readable_duration(static_cast<double>(left_s)) + " more");
}

class Diagnosis {
 public:
  explicit Diagnosis(const ClusterStatus& status) : status_(status) {}

  // Problems of the same severity keep the order of these checks, so a cause precedes its effects.
  std::vector<Problem> run() && {
    check_quorum();
    check_elections();
    check_loads();
    check_disks();
    check_refused_writes();
    for (const MemberReport& member : status_.members) check_liveness(member);
    check_lost_data();
    for (const MemberReport& member : status_.members) check_membership(member);
    check_move();
    check_copies();
    check_refused_nodes();
    for (const MemberReport& member : status_.members) check_container(member);
    check_source();
    std::ranges::move(diagnose_regions(status_, redis_cli(status_.own(), "")),
                      std::back_inserter(problems_));
    check_backup();
    check_clients();
    check_reports();
    check_credentials();
    check_settings();
    std::ranges::move(diagnose_databases(status_), std::back_inserter(problems_));
    std::ranges::move(diagnose_upgrade(status_), std::back_inserter(problems_));
    std::ranges::move(diagnose_speed(status_), std::back_inserter(problems_));
    std::ranges::stable_sort(problems_, {}, &Problem::severity);
    return std::move(problems_);
  }

 private:
  using enum Problem::Severity;

  void check_quorum();
  void check_elections();
  void check_loads();
  void check_disks();
  void check_refused_writes();
  void check_liveness(const MemberReport& member);
  void check_lost_data();
  void check_membership(const MemberReport& member);
  void check_move();
  void check_copies();
  void check_refused_nodes();
  void check_container(const MemberReport& member);
  void check_source();
  void check_backup();
  void check_clients();
  void check_reports();
  void check_credentials();
  void check_settings();

  ReportedMembers members_where(const std::function<bool(const MemberReport&)>& holds) const {
    ReportedMembers found;
    for (const MemberReport& member : status_.members) {
      if (holds(member)) found.push_back(&member);
    }
    return found;
  }
  ReportedMembers members_with(std::string_view field, std::string_view value) const {
    return members_where([&](const MemberReport& of) { return of.report.text(field) == value; });
  }
  ReportedMembers unreachable_members() const {
    return members_where(
        [](const MemberReport& of) { return !of.node.responds() && !of.node.is_given_up; });
  }
  // Returns why the handshakes with an unreachable member fail, or nothing if none has reached it.
  std::string_view refusal_of(const MemberReport& member) const {
    if (member.node.responds()) return {};
    const std::string field = "refused_member_" + object::node_id_text(member.node.id);
    const ReportedMembers refusing =
        members_where([&](const MemberReport& of) { return of.report.has(field); });
    return refusing.empty() ? std::string_view() : refusing.front()->report.text(field);
  }
  void add(Problem::Severity severity, std::string headline, std::string advice,
           std::string command = {}) {
    problems_.push_back({severity, std::move(headline), std::move(advice), std::move(command)});
  }
  // Adds a problem unless `members` is empty. Their addresses end the headline.
  void add_for(const ReportedMembers& members, Problem::Severity severity,
               std::string_view headline, std::string advice, std::string command = {}) {
    if (members.empty()) return;
    add(severity, fmt::format("{} {}.", headline, addresses_of(members)), std::move(advice),
        std::move(command));
  }

  const ClusterStatus& status_;
  std::vector<Problem> problems_;
};

void Diagnosis::check_quorum() {
  const uint64_t slots = status_.largest("slots_without_quorum");
  const ReportedMembers down = unreachable_members();
  if (slots == 0) {
    return add_for(members_with("readiness", "cut_off"), critical, "Reads reach no quorum on",
                   "Too few replicas are healthy; clients get NOQUORUM errors.");
  }
  std::string headline = fmt::format("{} of {} slots cannot be written.", readable_count(slots),
                                     readable_count(object::kSlots));
  const auto is_refused = [this](const MemberReport* of) { return !refusal_of(*of).empty(); };
  if (std::ranges::all_of(down, is_refused))
    return add(critical, std::move(headline), "Too few of their replicas are healthy.");
  add(critical, std::move(headline),
      fmt::format("Too few of their replicas are healthy. Start {} again, or repair the network. "
                  "With the Debian package, run this where a node is down:",
                  addresses_of(down)),
      "systemctl start quorate-server");
}

void Diagnosis::check_elections() {
  uint64_t slots = 0;
  for (const MemberReport& member : status_.members)
    slots += member.report.number("election_waiting_slots");
  const ReportedMembers absent = members_where(
      [](const MemberReport& of) { return !of.node.healthy() && !of.node.is_given_up; });
  if (slots == 0 || absent.empty()) return;
  add(critical,
      fmt::format("{} slots are waiting for {}.", readable_count(slots), addresses_of(absent)),
      "Another replica has lost power, has a damaged journal or has not caught up, so an absent "
      "node may have the only copy of acknowledged writes. Start it again. Only if it is lost for "
      "good, give up those writes:",
      redis_cli(status_.own(),
                "CLUSTER FORGET " + object::node_id_text(absent.front()->node.id) + " FORCE"));
}

void Diagnosis::check_loads() {
  const auto with_readiness = [this](std::string_view value) {
    return members_where([&](const MemberReport& of) { return of.readiness == value; });
  };
  if (!with_readiness("load_interrupted").empty()) {
    add(critical, "A load was interrupted, so keys are missing.",
        "Clients get LOADING errors. Repeat --restore, or load a dump from the node's directory:",
        redis_cli(status_.own(), "DYN.LOAD dump.rdb"));
  }
  add_for(with_readiness("conflict"), critical, "Another cluster of the same name was found by",
          "A seed holds the data of that cluster. The log says what to do.");
  const ReportedMembers loading = with_readiness("loading");
  const auto busy = std::ranges::find_if(
      loading, [](const MemberReport* of) { return of->report.has("progress_loading"); });
  add_for(loading, warning, "Keys are being loaded on",
          "Clients get LOADING errors until the load has finished." +
              (busy == loading.end() ? "" : progress_sentence((*busy)->report)));
}

void Diagnosis::check_disks() {
  for (const MemberReport& member : status_.members) {
    const NodeReport& report = member.report;
    const std::string space = report.has("disk_free_bytes")
                                  ? fmt::format("It has {} free of {}. ",
                                                readable_bytes(report.number("disk_free_bytes")),
                                                readable_bytes(report.number("disk_total_bytes")))
                                  : "";
    if (report.text("aof_last_write_status") == "err") {
      add(critical, fmt::format("The disk of {} refuses writes.", member.address()),
          space + "Free some space or enlarge the volume. If the disk fails, the log says so.");
    } else if (report.text("aof_last_bgrewrite_status") == "err") {
      add(critical, fmt::format("Checkpoints fail on the disk of {}.", member.address()),
          space + "The journal grows until one succeeds. The log says why they fail.");
    } else if (member.node.liveness == Liveness::impaired) {
      add(critical, fmt::format("Node {} cannot store data.", member.address()),
          "Its disk is full, fails or does not respond, or it is shutting down. Other nodes "
          "coordinate its slots.");
    } else if (is_short_of_disk(report, kDiskLow)) {
      add(is_short_of_disk(report, kDiskNearlyFull) ? critical : warning,
          fmt::format("The disk of {} is nearly full.", member.address()),
          space + "Free some space or enlarge the volume, before the node refuses writes.");
    }
  }
}

void Diagnosis::check_refused_writes() {
  add_for(members_with("max_disk_reached", "1"), critical, "The data has reached max-disk on",
          "Writes fail with OOM errors. Delete keys, or raise the limit:",
          redis_cli(status_.own(), "CONFIG SET max-disk SIZE"));
  add_for(members_with("maxmemory_reached", "1"), critical, "The data has reached maxmemory on",
          "Writes fail with OOM errors, because nothing can be evicted or moved to disk. Delete "
          "keys, or raise the limit:",
          redis_cli(status_.own(), "CONFIG SET maxmemory SIZE NODES ALL"));
  const ReportedMembers paused = members_where(
      [](const MemberReport& of) { return of.report.number("paused_timeout_milliseconds") != 0; });
  if (paused.empty()) return;
  const double left_s = quotient(status_.largest("paused_timeout_milliseconds"), 1000);
  add_for(paused, critical, "Writes are paused on",
          fmt::format("A CLIENT PAUSE lasts for another {}. Unless a switchover needs it, end it:",
                      readable_duration(left_s)),
          redis_cli(*paused.front(), "CLIENT UNPAUSE"));
}

void Diagnosis::check_liveness(const MemberReport& member) {
  const std::string address = member.address();
  if (member.node.is_given_up) return;
  if (member.report.number("clock_wrong") != 0) {
    const int64_t offset_ms =
        object::parse_integer(member.report.text("clock_offset_ms")).value_or(0);
    add(critical,
        fmt::format("The clock of {} is {} {}.", address,
                    readable_duration(std::abs(static_cast<double>(offset_ms)) / 1000),
                    offset_ms > 0 ? "ahead" : "behind"),
        "The node coordinates nothing and serves no reads itself until its clock is corrected. "
        "This shows whether NTP is working there:",
        "timedatectl");
  } else if (member.node.liveness == Liveness::returning) {
    add(warning, fmt::format("Node {} is catching up.", address),
        "It coordinates its slots again once it has the writes that it missed, and has built any "
        "search indexes. Stop no other node until then." +
            progress_sentence(member.report));
  } else if (const std::string_view refusal = refusal_of(member); !refusal.empty()) {
    add(critical, fmt::format("Node {} runs, but its connections are refused.", address),
        fmt::format("The handshake ends with \"{}\". Correct the settings, and restart the node "
                    "that differs from the others.",
                    refusal));
  } else if (member.node.liveness == Liveness::suspected) {
    add(critical, fmt::format("Node {} is not responding.", address),
        "It will be declared dead unless it responds soon. Check its process and the network.");
  } else if (member.node.liveness == Liveness::dead) {
    add(critical, fmt::format("Node {} is down.", address),
        "Start it again, and it catches up. Only if its disk is lost for good, start an empty node "
        "and, unless that takes its place by itself, remove this one:",
        redis_cli(status_.own(), "CLUSTER FORGET " + object::node_id_text(member.node.id)));
  }
}

void Diagnosis::check_lost_data() {
  for (const MemberReport& member : status_.members) {
    const uint64_t rows = member.report.number("damaged_rows");
    if (rows == 0) continue;
    add(critical,
        fmt::format("The disk of {} has damaged data (rows: {}).", member.address(),
                    readable_count(rows)),
        "The log says which. Replace the disk, and restore a backup if no other replica has the "
        "keys. This resets the count:",
        redis_cli(member, "CONFIG RESETSTAT"));
  }
  const NodeReport& own = status_.own().report;
  const uint64_t commands = own.number("left_out_commands"), keys = own.number("left_out_keys");
  if (commands != 0 || keys != 0) {
    add(critical,
        fmt::format("Data of another server was left out (commands: {}, keys: {}).",
                    readable_count(commands), readable_count(keys)),
        "The log of the node that replicated or loaded it says which. This accepts the loss:",
        redis_cli(status_.own(), "DYN.LEFTOUT RESET"));
  }
  add_for(members_where([](const MemberReport& of) {
            return of.report.increase("quorum_writes_uncertain") != 0;
          }),
          critical, "Writes fail with -UNCERTAIN on",
          "Too few replicas acknowledge them in time. Check the other nodes and the network.");
}

void Diagnosis::check_membership(const MemberReport& member) {
  const MemberStatus stage = member.node.status;
  if (stage == MemberStatus::left) {
    return add(critical, fmt::format("Node {} is no longer a member.", member.address()),
               "It serves no clients. Empty its directory and restart it to let it join again.");
  }
  if (stage == MemberStatus::normal && member.readiness != "joining") return;
  const std::string_view move = member.node.is_given_up        ? "being removed"
                                : stage > MemberStatus::normal ? "leaving"
                                                               : "joining";
  const ReportedMembers down = unreachable_members();
  std::string advice = status_.largest("slots_without_quorum") == 0
                           ? "Slots are moving, and clients keep working."
                           : "Slots are moving. Those without a quorum work again afterwards.";
  advice += progress_sentence(member.report);
  if (const auto seeds = member.report.fields("awaited_seed_"); !seeds.empty()) {
    return add(
        warning, fmt::format("Node {} waits for its seeds.", member.address()),
        fmt::format("It is empty, and they may have the cluster's data. It has not met {}{}. "
                    "Only if none of them has data, found a cluster without them:",
                    member.report.text(seeds.front()),
                    seeds.size() == 1 ? "" : fmt::format(" and {} more", seeds.size() - 1)),
        redis_cli(member, "DYN.BOOTSTRAP"));
  }
  if (!down.empty()) {
    advice += fmt::format(" It waits for {} if some slot has no majority without {}.",
                          addresses_of(down), down.size() == 1 ? "that node" : "those nodes");
  } else if (status_.members.size() == 1) {
    advice = "It has not found its cluster yet. Check cluster-seeds, and the log for refusals.";
  }
  add(warning, fmt::format("Node {} is {}.", member.address(), move), std::move(advice));
}

// A move for a member that joins or leaves is reported with that member.
void Diagnosis::check_move() {
  const auto is_normal = [](const MemberReport& of) {
    return of.node.status == MemberStatus::normal;
  };
  const auto& next = status_.next_quorum;
  if (!next && (!status_.is_moving || !std::ranges::all_of(status_.members, is_normal))) return;
  std::string advice = "Slots are moving, and clients keep working.";
  for (const MemberReport& member : status_.members) {
    const std::string progress = progress_sentence(member.report);
    if (!progress.empty())
      advice += fmt::format(" Node {} copies slots.{}", member.address(), progress);
  }
  add(warning,
      next ? fmt::format("The cluster changes to replicas {}, read-quorum {} and write-quorum {}.",
                         next->replicas, next->read, next->write)
           : "A node moves to its new place on the ring.",
      std::move(advice));
}

void Diagnosis::check_copies() {
  const uint64_t slots = status_.largest("slots_under_replicated");
  const size_t copies = status_.copies();
  if (slots != 0 && copies != 0 && copies < status_.replicas) {
    add(warning,
        fmt::format("Keys have {} {} instead of {}.", copies, copies == 1 ? "copy" : "copies",
                    status_.replicas),
        "Fewer members than `replicas` store slots, so the cluster tolerates fewer failures. Start "
        "another node with its seeds.");
  } else if (slots > status_.largest("slots_without_quorum")) {
    add(warning,
        fmt::format("{} of {} slots lack copies.", readable_count(slots),
                    readable_count(object::kSlots)),
        "Some of their replicas are not healthy. Stop no other node until those are back or "
        "replaced.");
  }
  const auto is_behind = [this](const MemberReport& member) {
    const std::string peer = "peer_" + object::node_id_text(member.node.id);
    return member.node.liveness == Liveness::alive &&
           std::ranges::any_of(status_.members, [&](const MemberReport& sender) {
             return sender.report.number(peer, "behind") != 0 ||
                    sender.report.number(peer, "lag_ms") > kPeerLagMsMax;
           });
  };
  add_for(members_where(is_behind), warning, "Recent writes are missing on",
          "Replication is behind. If that lasts, check the disk, the CPU and the network there.");
}

// Any machine can cause such a refusal, so it does not make the cluster unhealthy.
void Diagnosis::check_refused_nodes() {
  const auto is_refused = [this](const MemberReport& of) { return !refusal_of(of).empty(); };
  if (std::ranges::any_of(status_.members, is_refused)) return;
  for (const MemberReport& member : status_.members) {
    const auto refusals = member.report.fields("refused_address_");
    if (refusals.empty()) continue;
    return add(notice, "A node tries to join, and is refused.",
               fmt::format("It has connected to {} from {}.", member.address(),
                           member.report.text(refusals.front())));
  }
}

void Diagnosis::check_container(const MemberReport& member) {
  const NodeReport& report = member.report;
  const uint64_t limit = report.number("container_memory_limit");
  const uint64_t needed = report.number("container_memory_needed");
  if (limit == 0) return;
  if (needed > limit) {
    add(warning, fmt::format("The maxmemory of {} does not fit its container.", member.address()),
        fmt::format("The kernel may kill the node. Its limit is {}, and it needs {}: {}. "
                    "Raise the limit, or lower maxmemory.",
                    readable_bytes(limit), readable_bytes(needed), ContainerRule::text()));
  } else if (needed == 0 && report.number("derived_memory_limit") == 0) {
    const bool is_nearly_full = quotient(report.number("used_memory"), limit) > kContainerShareMax;
    add(is_nearly_full ? warning : notice,
        fmt::format("Nothing keeps {} within its container's memory limit.", member.address()),
        fmt::format("It uses {} of {}, and has no disk to move keys to. Set a limit:",
                    readable_bytes(report.number("used_memory")), readable_bytes(limit)),
        redis_cli(member, "CONFIG SET maxmemory SIZE NODES ALL"));
  }
}

void Diagnosis::check_source() {
  const auto source = status_.source();
  if (!source) return;
  const std::string log = source->linked == nullptr
                              ? "The logs say"
                              : "The log of " + source->linked->address() + " says";
  if (source->full_sync) {
    add(warning, fmt::format("A full sync from {} is in progress.", source->address),
        "Do not move clients here before it has finished." +
            (source->linked == nullptr ? "" : progress_sentence(source->linked->report)));
  } else if (source->shards_up != 0 && source->shards_up < source->shards) {
    add(warning,
        fmt::format("Only {} of the {} masters of {} are linked.", source->shards_up,
                    source->shards, source->address),
        "The keys of the others grow stale. " + log + " why.");
  } else if (!source->link_up) {
    add(warning, fmt::format("The replication link to {} is down.", source->address),
        log + " why. Only if that master is gone for good, stop following it and accept writes:",
        redis_cli(status_.own(), "REPLICAOF NO ONE"));
  } else if (source->lag_bytes.value_or(0) > kSourceLagBytesMax) {
    add(warning,
        fmt::format("Replication is {} behind {}.", readable_bytes(source->lag_bytes.value_or(0)),
                    source->address),
        "The master writes faster than its changes are applied. Do not move clients here yet.");
  }
}

void Diagnosis::check_backup() {
  add_for(members_with("backup_base_status", "err"), warning,
          "The base of a backup, or the copy for a replica, cannot be written from",
          "The log of that node or the output of the backup says why. Both need free disk space "
          "for a dump.");
  const ClusterStatus::Backup backup = status_.backup();
  const bool runs = backup.clients != 0;
  if (!backup.age_s || *backup.age_s <= (runs ? kRunningBackupAgeMaxS : kAbsentBackupAgeMaxS))
    return;
  std::string headline = fmt::format("The backup's last restore point is {} old.",
                                     readable_duration(static_cast<double>(*backup.age_s)));
  if (runs) {
    return add(warning, std::move(headline),
               "It is connected, and may be receiving a new base. Its output and the node's log "
               "say why it has no newer one.");
  }
  add(warning, std::move(headline),
      fmt::format("No backup is connected. If that is intended, send CONFIG RESETSTAT to {}. "
                  "Otherwise start it again with its folder:",
                  backup.served->address()),
      fmt::format("quorate-server --backup redis://{} FOLDER",
                  backup.served->node.address.ip.empty() ? "HOST:PORT" : backup.served->address()));
}

void Diagnosis::check_clients() {
  for (const MemberReport& member : status_.members) {
    const NodeReport& report = member.report;
    if (report.increase("rejected_connections") == 0) continue;
    std::string headline = fmt::format("Node {} refuses connections.", member.address());
    const uint64_t limit = report.number("maxclients");
    if (report.number("connected_clients") < limit - limit / 10) {
      add(warning, std::move(headline), "Protected mode rejects them, or maxclients was reached.");
    } else {
      add(warning, std::move(headline), "It has reached maxclients. This raises the limit:",
          redis_cli(member, fmt::format("CONFIG SET maxclients {}", 2 * limit)));
    }
  }
}

void Diagnosis::check_reports() {
  add_for(members_where(
              [](const MemberReport& of) { return of.node.responds() && of.readiness.empty(); }),
          warning, "No status has arrived from", "Such a node has just failed or is overloaded.");
}

void Diagnosis::check_credentials() {
  const ReportedMembers refused = members_with("configured_password", "withdrawn");
  add_for(refused, warning, "The configured requirepass is not in force on",
          "The cluster has replaced that password. Put the current one into the configuration. Or "
          "return to the configured one on all nodes:",
          redis_cli(refused.empty() ? status_.own() : *refused.front(),
                    "CONFIG SET requirepass PASSWORD"));
  const std::string advice =
      "The cluster's users differ, and the log names them. ACL LOAD there applies the node's "
      "aclfile. ACL SAVE or CONFIG REWRITE there writes the cluster's users instead.";
  constexpr std::string_view kHeadline = "The configured users are not in force on";
  add_for(members_with("configured_users", "withdrawn"), warning, kHeadline, advice);
  add_for(members_with("configured_users", "changed"), notice, kHeadline, advice);
}

void Diagnosis::check_settings() {
  for (const MemberReport& member : status_.members) {
    const uint64_t expiry_s = member.report.number("tls_certificate_expiry_time");
    const uint64_t now_s = member.report.number("server_time_usec") / 1'000'000;
    if (expiry_s == 0 || expiry_s > now_s + kCertificateWarningS) continue;
    add(expiry_s > now_s ? warning : critical,
        fmt::format("The certificate of {} {} at {}.", member.address(),
                    expiry_s > now_s ? "expires" : "expired", runtime::format_utc_time(expiry_s)),
        "Replace its files. The node reads the new ones without a restart.");
  }
  const uint64_t own_limit = status_.own().report.number("maxmemory");
  add_for(members_where([own_limit](const MemberReport& of) {
            return of.report.has("maxmemory") && of.report.number("maxmemory") != own_limit;
          }),
          notice, fmt::format("The maxmemory of {} differs from that of", status_.own().address()),
          "A cache evicts at the smallest limit of its replicas. This sets it on all nodes:",
          redis_cli(status_.own(), "CONFIG SET maxmemory SIZE NODES ALL"));
}

}  // namespace

std::string addresses_of(const ReportedMembers& members) {
  const size_t named = std::min(members.size(), kNamedMembersMax);
  std::string text;
  for (size_t i = 0; i < named; ++i) {
    if (i != 0) text += i + 1 == members.size() ? " and " : ", ";
    text += members[i]->address();
  }
  return named == members.size() ? text
                                 : fmt::format("{} and {} more", text, members.size() - named);
}

std::string redis_cli(const MemberReport& to, std::string_view command) {
  const cluster::NodeAddress& address = to.node.address;
  return fmt::format("redis-cli {}-p {} {}", address.ip.empty() ? "" : "-h " + address.ip + " ",
                     address.port, command);
}

ReportedMembers lagging_behind(const ClusterStatus& status, const MemberReport& sender,
                               double seconds) {
  ReportedMembers lagging;
  for (const MemberReport& member : status.members) {
    const std::string peer = "peer_" + object::node_id_text(member.node.id);
    const double lag_s = quotient(sender.report.number(peer, "lag_ms"), 1000);
    if (member.node.healthy() && lag_s > seconds) lagging.push_back(&member);
  }
  return lagging;
}

std::vector<Problem> diagnose(const ClusterStatus& status) { return Diagnosis(status).run(); }

}  // namespace quorate::redis
