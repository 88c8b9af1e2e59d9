// These functions compute what a node publishes about itself in the member list and in its hello:
// at startup, when it moves on the ring, and when it becomes a lone node again.
//
// Thread: functions and plain values without shared state.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/member_list.h"
#include "quorate/cluster/peer_handshake.h"
#include "quorate/runtime/error.h"
#include "quorate/server/membership/cluster_control.h"

namespace quorate::server {

inline constexpr std::string_view kClusterKeySetting = "cluster-key";
cluster::Setting cluster_key_setting(uint64_t key, const object::NodeId& writer);
// Returns the cluster key setting of a node that has data. It supersedes every key that empty nodes
// agree on.
cluster::Setting fixed_key_setting(uint64_t key, const object::NodeId& writer);
bool is_fixed_key(const cluster::Setting& setting);
bool has_fixed_key(const cluster::MemberList& members);
// Returns the cluster key setting of an empty node that has stopped waiting for its seeds. It
// supersedes the keys of nodes that still wait, and is superseded by a fixed one.
cluster::Setting founded_key_setting(uint64_t key, const object::NodeId& writer);
// Whether some member has served clients.
bool is_founded_key(const cluster::Setting& setting);
bool is_founded(const cluster::MemberList& members);
// Returns nullopt if the setting is malformed.
std::optional<uint64_t> cluster_key_of(const cluster::Setting& setting);

// Returns the member list for a new incarnation, based on the saved one. This node's record is
// updated from the configuration, and gets a higher version if that changes it. With more than N
// members, its weight, zone and machine stay as they were, because slots have to move first.
cluster::MemberList list_at_start(const ClusterControlSettings& settings,
                                  std::optional<cluster::MemberList> file);
// Returns the member list of a cluster of one. `before` is the previous list, or null. This node's
// record is carried over from it, as are function libraries, users and directives set in a cluster,
// seed marks, the database map, and the state of replication, loading and regions.
cluster::MemberList list_alone(const ClusterControlSettings& settings,
                               const cluster::MemberList* before);

// Whether the configured weight or zone differs from the record, or tokens are to be reduced. If
// so, the node leaves in stages and rejoins with the record from rejoining_record(). A different
// machine does not justify moving slots.
bool needs_ring_move(const ClusterControlSettings& settings, const cluster::MemberList& members,
                     const cluster::Member& own);
cluster::Member rejoining_record(const ClusterControlSettings& settings,
                                 const cluster::Member& own);

// Whether the list has settings that count as data: function libraries, swapped databases, a
// replicated master or an unfinished load.
bool has_data_settings(const cluster::MemberList& members);

// Whether this node has the lowest id of all members.
bool has_lowest_id(const cluster::MemberList& members, const object::NodeId& self);
// Returns the settings of N, R and W with the version of the cluster key, unless they have it. They
// then win over those of any node that joins, even if they are the defaults.
std::vector<cluster::Setting> lasting_quorum(const cluster::MemberList& members,
                                             const object::NodeId& self);
// These two apply when a lone node has met others. lasting_settings() returns its initial settings
// with a higher version, so that they win over those of nodes that join later.
// record_among_others() returns its record with new tokens that balance the ring, if it needs any.
// Of two lone nodes, only the one with the higher id chooses new tokens.
std::vector<cluster::Setting> lasting_settings(const cluster::MemberList& members,
                                               const object::NodeId& self);
std::optional<cluster::Member> record_among_others(const cluster::MemberList& members,
                                                   const object::NodeId& self);

// Returns a node's name for logs: its id, and its address if known.
std::string name_in(const cluster::MemberList& members, const object::NodeId& node);

// Logs a warning where a cluster setting overrides this node's configuration.
void warn_of_differences(const ClusterControlSettings& settings,
                         const cluster::MemberList& members);

// Returns this node's hello, without the key digests.
cluster::PeerHello hello_of(const ClusterControlSettings& settings,
                            const cluster::NodeAddress& address);

// Returns an error if the two hellos show that the nodes cannot be in one cluster.
runtime::Status check_compatible(const cluster::PeerHello& peer, const cluster::PeerHello& own,
                                 const cluster::PeerProof& proof);

// Returns "10.0.0.1" for "10.0.0.1:6379" and "::1" for "[::1]:6379". The result is empty if the
// host is not an IP address.
std::string ip_of(std::string_view address);
bool is_loopback(std::string_view ip);

// OwnAddress learns this node's IP address from its peer connections, if none is configured.
class OwnAddress {
 public:
  // Returns the updated record if a connection's local address reveals a new IP address.
  std::optional<cluster::Member> learn(cluster::Member own, std::string_view local_address);

 private:
  bool shown_ = false;  // a connection has revealed an address since startup
};

}  // namespace quorate::server
