// What a node says of itself in the member list: at its start, when it moves and when it is alone
// again.
//
// Thread: pure functions, and values.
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
// The same from a node that holds data. It outranks every key that empty nodes agree upon.
cluster::Setting fixed_key_setting(uint64_t key, const object::NodeId& writer);
bool has_fixed_key(const cluster::MemberList& members);
// Nothing if it is malformed.
std::optional<uint64_t> cluster_key_of(const cluster::Setting& setting);

// The list to begin a life with, from the file's: this node's record as the configuration has it,
// with a higher version if that changed anything. While there are more members than copies, its
// weight, zone and machine stay: slots have to move first.
cluster::MemberList list_at_start(const ClusterControlSettings& settings,
                                  std::optional<cluster::MemberList> file);
// Of a cluster of one. `before` is its list so far, or null: of that this node's record, the
// functions and where databases are stored stay.
cluster::MemberList list_alone(const ClusterControlSettings& settings,
                               const cluster::MemberList* before);

// Whether the configuration gives the node another weight or zone than its record. Another machine
// is not worth that slots move. Then it leaves in stages, and joins again with this record.
bool wants_another_place(const ClusterControlSettings& settings, const cluster::Member& own);
cluster::Member record_elsewhere(const ClusterControlSettings& settings,
                                 const cluster::Member& own);

// Whether functions were loaded or databases swapped: that is data, too.
bool has_settings_of_data(const cluster::MemberList& members);

// Of all members the node has the lowest id.
bool is_first(const cluster::MemberList& members, const object::NodeId& self);
// When a node that was alone has met others: the settings that it brings, above those of nodes that
// join later, and its record, if it is to take its tokens from where others have too much. Of two
// that were alone the one with the higher id does.
std::vector<cluster::Setting> lasting_settings(const cluster::MemberList& members,
                                               const object::NodeId& self);
std::optional<cluster::Member> record_among_others(const cluster::MemberList& members,
                                                   const object::NodeId& self);

// Of a node, for logs: its id, and its address if it is known.
std::string name_in(const cluster::MemberList& members, const object::NodeId& node);

// Where the cluster keeps to what the configuration says otherwise.
void warn_of_differences(const ClusterControlSettings& settings,
                         const cluster::MemberList& members);

// All but the digests of keys.
cluster::PeerHello hello_of(const ClusterControlSettings& settings,
                            const cluster::NodeAddress& address);

inline constexpr const char* kOtherClustersData =
    "both sides hold data or are clusters already, each of its own: only a node that never held "
    "data can join";
// Why two nodes cannot be of one cluster, from what they say of themselves.
runtime::Status objection_to(const cluster::PeerHello& peer, const cluster::PeerHello& own);

// "10.0.0.1" of "10.0.0.1:6379", "::1" of "[::1]:6379"; empty if it is no address of IP.
std::string ip_of(std::string_view address);
bool is_loopback(std::string_view ip);

// The address of a node that announces none is the one that its connections show.
class OwnAddress {
 public:
  // The changed record, if a connection with this local address shows a new one.
  std::optional<cluster::Member> learn(cluster::Member own, std::string_view local_address);

 private:
  bool shown_ = false;  // by a connection since the start
};

}  // namespace quorate::server
