// Each member announces the newest data format that it can read, so that no node writes a value
// that another member would reject during a rolling upgrade. The announcement is a cluster setting,
// because the last release forwards unknown settings unchanged.
//
// The numbers are those of the journal (docs/internals/storage.md). Thread: pure functions.
#pragma once

#include <cstdint>

#include "quorate/cluster/member_list.h"

namespace quorate::cluster {

// The format of the last release, which a node keeps under `hold-data-format`. A member or a linked
// region with an older one is refused.
inline constexpr uint64_t kLastReleaseFormat = 12;
// The format that added changes of an expiry, eviction requests, and the limits and ACL rules of
// single databases.
inline constexpr uint64_t kSharedCacheFormat = 13;
// The same format added configurations, the in-sync list and unproven replicas.
inline constexpr uint64_t kConfigurationFormat = 13;
// It also added PeerService::transaction_keys, and steps of TS.MADD with several samples.
inline constexpr uint64_t kTransactionFormat = 13;
inline constexpr uint64_t kNewestDataFormat = kSharedCacheFormat;

// Returns the setting with which a node announces its format.
Setting data_format_setting(const object::NodeId& node, uint64_t format = kNewestDataFormat);
// Returns the format that the node has announced, or 0 if it has announced none.
uint64_t data_format_of(const MemberList& members, const object::NodeId& node);
// Returns the newest format that all members can read. That is at least kLastReleaseFormat.
uint64_t common_data_format(const MemberList& members);

}  // namespace quorate::cluster
