// These functions compute what a node publishes about itself in the member list and in its hello:
// at startup, when it joins a cluster, and when it becomes a lone node again.
//
// Thread: functions and plain values without shared state.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/member_list.h"
#include "quorate/cluster/peer_handshake.h"
#include "quorate/membership/cluster_control.h"
#include "quorate/runtime/error.h"

namespace quorate::server {

// Returns the setting by which a node announces that its cluster has data under this key.
cluster::Setting fixed_key_setting(uint64_t key, const object::NodeId& writer);
bool has_fixed_key(const cluster::MemberList& members);
// Returns the key of the chosen configuration, or else the one that a member has announced.
std::optional<uint64_t> cluster_key_of(const cluster::MemberList& members);

// Returns this node's record as its options want it, with a higher version if that changes it. In
// configuration 0 the record decides about the ring, so the weight, zone and host of a member stay.
cluster::Member configured_record(const ClusterControlSettings& settings,
                                  const cluster::MemberList& members);
// Returns the member list for a new incarnation, based on the saved one.
cluster::MemberList list_at_start(const ClusterControlSettings& settings,
                                  std::optional<cluster::MemberList> file);
// Returns the member list of a cluster of one. `before` is the previous list, or null. This node's
// record is carried over from it, as are function libraries, users and directives set in a cluster,
// imported users, seed marks, the database map, and the state of replication, loading, backups and
// regions.
cluster::MemberList list_alone(const ClusterControlSettings& settings,
                               const cluster::MemberList* before);

// Returns the list of a lone node without its ring, its quorums and its cluster key.
cluster::MemberList list_to_join(const cluster::MemberList& alone, const object::NodeId& self);
// Returns the tombstone of a member.
cluster::Member left_record(cluster::Member member, uint64_t version);

// Whether the list has settings that count as data: function libraries, swapped databases, a
// replicated master or an unfinished load.
bool has_data_settings(const cluster::MemberList& members);

// Returns the initial settings of a lone node that has met others with a higher version, so that
// they win over those of nodes that join later.
std::vector<cluster::Setting> lasting_settings(const cluster::MemberList& members,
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
