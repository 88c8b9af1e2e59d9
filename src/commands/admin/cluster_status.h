// ClusterStatus is the input of the diagnosis: the members as one node sees them, and the report
// that each has sent. Its methods derive the facts that span several reports.
//
// Thread: a value type. Units: in the names.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/cluster/cluster_view.h"

#include "commands/admin/node_report.h"

namespace quorate::redis {

struct MemberReport {
  cluster::ClusterView::Node node;
  NodeReport report = {};  // empty if the member has sent none
  // From the report. It is empty if the member has sent none.
  std::string readiness = {};

  std::string address() const { return cluster::client_address_text(node.address); }
};

struct ClusterStatus {
  // The Redis master that the cluster replicates.
  struct Source {
    std::string address;
    bool link_up = false, full_sync = false;
    uint64_t shards = 0, shards_up = 0;      // the masters of a Redis Cluster; 0 if unknown
    std::optional<uint64_t> lag_bytes = {};  // known if the member with the link has reported
    const MemberReport* linked = nullptr;    // that member
  };
  // The continuous backups that the members serve or remember.
  struct Backup {
    uint64_t clients = 0;
    std::optional<uint64_t> age_s = {};    // The age of the newest restore point.
    const MemberReport* served = nullptr;  // the member that has served that point
  };

  std::vector<MemberReport> members;
  size_t self = 0;        // an index of `members`
  unsigned replicas = 0;  // the configured N
  bool is_moving = false;
  std::optional<cluster::Quorum> next_quorum = {};  // while the cluster changes to it

  const MemberReport& own() const { return members.at(self); }
  // Returns how many replicas a slot has, healthy or not.
  size_t copies() const;
  bool has_only_healthy_members() const;
  // Returns the largest value that a member reports for the field.
  uint64_t largest(std::string_view field) const;
  // Returns the age of the oldest change that the member has not acknowledged to another one.
  uint64_t lag_ms(const MemberReport& member) const;
  std::optional<Source> source() const;
  Backup backup() const;
  // Returns one line each about the nodes, a single leader, the keys, slots, disks, source, backup
  // and any regions, with its name.
  std::vector<std::pair<std::string_view, std::string>> summary() const;
};

}  // namespace quorate::redis
