// ReplicatedMaster describes the Redis or Valkey master that the cluster replicates, as set by
// REPLICAOF.
//
// It is a cluster setting, so every member has it on disk. While it is set, all members reject
// writes from clients. Thread: a plain value without shared state.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/member_list.h"

namespace quorate::cluster {

inline constexpr std::string_view kReplicaOfSetting = "replicaof";

struct ReplicatedMaster {
  std::string host;
  uint16_t port = 0;
  // Increases with each REPLICAOF. Replication progress made under an earlier number is not valid
  // under this one.
  uint64_t order = 0;
  bool linked = false;  // some member is receiving the replication stream

  // Returns nullopt if the cluster does not replicate a master.
  static std::optional<ReplicatedMaster> of(const MemberList& members);
  // These return the setting that supersedes the one in `members`: with a new master, or with none.
  static Setting setting(const MemberList& members, const std::string& host, uint16_t port);
  static Setting none(const MemberList& members);
  // Returns the setting that records `linked`. Empty if nothing changes.
  static std::vector<Setting> link_setting(const MemberList& members, bool linked);

  friend bool operator==(const ReplicatedMaster&, const ReplicatedMaster&) = default;
};

// Whether the cluster has stopped replicating a master, and whether it has accepted writes since.
// Those writes would be lost if it became a replica again.
enum class Promotion : uint8_t { none, unwritten, written };

Promotion promotion_of(const MemberList& members);
// The setting that turns Promotion::unwritten into Promotion::written. Empty in the other states.
std::vector<Setting> written_setting(const MemberList& members);

}  // namespace quorate::cluster
