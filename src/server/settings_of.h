// These functions derive the settings of the lower modules from the configuration. Thread: any.
#pragma once

#include <optional>
#include <string_view>

#include "quorate/cluster/node_identity.h"
#include "quorate/cluster/peer_links.h"
#include "quorate/config/config.h"
#include "quorate/engine/cluster_admin.h"
#include "quorate/engine/engine_settings.h"
#include "quorate/membership/cluster_control.h"
#include "quorate/psync/replica/master_link.h"
#include "quorate/runtime/error.h"
#include "quorate/storage/journal/journal.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::server {

redis::EngineSettings engine_settings(const Config& config);
redis::MasterLinkSettings master_link_settings(const Config& config);
// Sizes are divided among the shards.
storage::StoreSettings store_settings(const Config& config, unsigned shards);
// Returns the settings with which a single leader evicts: those with the smallest limits of all
// replicas. Any other node keeps its own.
storage::StoreSettings within_limits_of_replicas(storage::StoreSettings own,
                                                 const cluster::ClusterView& view, unsigned shards);
cluster::Candidacy candidacy(const Config& config);
// Returns the change that announces this node's TLS port and host name, its candidacy, its data
// format and the `inherited` directives to the other members, or null if they know all that.
// REQUIRES: the node is a member.
redis::SettingsChange own_settings_change(const Config& config, const cluster::ClusterView& view,
                                          const cluster::MemberList& list,
                                          cluster::SharedTexts inherited);
// Returns the setting that applies the directive `replicaof`. That replaces all keys, so it only
// logs a warning if the cluster `has_own_keys`, which no Redis has.
std::vector<cluster::Setting> replicaof_settings(const Config& config,
                                                 const cluster::MemberList& members,
                                                 bool has_own_keys);
uint64_t data_format(const Config& config);
// Returns the addresses of the members, as values of `cluster-seeds`.
std::vector<std::string> seeds_of(const cluster::MemberList& members);
// The caller fills in the directory, the generation and the shard.
storage::Journal::Options journal_options(const Config& config, unsigned shards,
                                          const storage::RowStore& rows);
storage::SyncPolicy sync_policy(const Config& config);

// Returns the port on which this node listens for other nodes, or 0 for none.
uint16_t peer_port(const Config& config);
// Returns the port at which TLS clients reach this node, or 0 for none.
uint16_t announced_tls_port(const Config& config);
// Returns the client port that is announced to others: the one without TLS, if there is one.
uint16_t client_port(const Config& config);
// The caller adds the fields that come from the node's identity and its machine.
ClusterControlSettings cluster_settings(const Config& config);
// Returns the settings for the shards' links to other nodes. Each shard sets its own lane and
// index.
cluster::PeerLinksSettings data_links_settings(const Config& config,
                                               const cluster::NodeIdentity& identity);

}  // namespace quorate::server
