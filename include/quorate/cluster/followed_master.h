// FollowedMaster: the Redis or Valkey that the cluster replicates, as REPLICAOF names it.
//
// It is a setting of the cluster: every member has it on its disk, and takes no writes of clients
// meanwhile. Thread: values.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/member_list.h"

namespace quorate::cluster {

inline constexpr std::string_view kFollowedSetting = "replicaof";

struct FollowedMaster {
  std::string host;
  uint16_t port = 0;
  // Grows with each REPLICAOF: what was applied under an earlier one says nothing of this.
  uint64_t order = 0;
  bool linked = false;  // its stream comes, to some node
  // It is a node of a Redis Cluster, so it sends the keys of its own slots only.
  bool is_shard = false;

  // Nothing: the cluster follows none.
  static std::optional<FollowedMaster> of(const MemberList& members);
  // The setting that names another one, which takes the place of the list's.
  static Setting setting(const MemberList& members, const std::string& host, uint16_t port);
  static Setting none(const MemberList& members);
  // … and that says whether its stream comes; nothing if all know.
  static std::vector<Setting> link_setting(const MemberList& members, bool linked);
  // The setting that records is_shard for the master of that order. Empty if nothing changes.
  static std::vector<Setting> shard_setting(const MemberList& members, uint64_t order,
                                            bool is_shard);

  friend bool operator==(const FollowedMaster&, const FollowedMaster&) = default;
};

// Whether the cluster has stopped following a master, and whether it has taken writes since. Those
// writes would be lost if it became a replica again.
enum class Promotion : uint8_t { none, unwritten, written };

Promotion promotion_of(const MemberList& members);
// The setting that turns Promotion::unwritten into Promotion::written. Empty in the other states.
std::vector<Setting> written_setting(const MemberList& members);

// The setting of that name which supersedes the one in the list.
Setting next_setting(const MemberList& members, std::string_view name, std::string value);

}  // namespace quorate::cluster
