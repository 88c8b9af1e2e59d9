// What the rooms below take from the configuration. Pure functions.
#pragma once

#include <optional>
#include <string_view>

#include "quorate/cluster/node_identity.h"
#include "quorate/cluster/peer_links.h"
#include "quorate/dispatch/engine/engine_settings.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/psync/replica/follower.h"
#include "quorate/runtime/error.h"
#include "quorate/server/config/config.h"
#include "quorate/server/membership/cluster_control.h"
#include "quorate/storage/journal/journal.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::server {

redis::EngineSettings engine_settings(const Config& config);
redis::FollowerSettings follower_settings(const Config& config);
// Sizes are divided among the shards.
storage::StoreSettings store_settings(const Config& config, unsigned shards);
storage::SyncPolicy sync_policy(const Config& config);
std::string policy_name(MaxmemoryPolicy policy);

// The port on which this node listens for others; 0: none.
uint16_t peer_port(const Config& config);
// Where clients with TLS reach this node; 0: nowhere.
uint16_t announced_tls_port(const Config& config);
// The port that others are told of: that without TLS, if there is one.
uint16_t client_port(const Config& config);
// Without what only the node itself knows.
ClusterControlSettings cluster_settings(const Config& config);
// Those that a cluster of one begins with: the configuration's, or those of its aclfile.
runtime::Result<cluster::SharedTexts> first_users(const ConfigStore& config,
                                                  const redis::CommandTable& commands);
// Of the shards' links to other nodes; lane and index are the shard's.
cluster::PeerLinksSettings data_links_settings(const Config& config,
                                               const cluster::NodeIdentity& identity);

}  // namespace quorate::server
