// The parts of the time series type, which series_type.cc assembles.
#pragma once

#include "quorate/protocol/table/type_ops.h"

namespace quorate::redis {

extern const TypeOps kTimeSeriesType;

namespace series {

// The ACL categories of the commands. As in Redis, none of them is in @slow.
inline constexpr Bits kReaders = acl_category::kTimeSeries | acl_category::kRead;
inline constexpr Bits kWriters = acl_category::kTimeSeries | acl_category::kWrite;

extern const RdbOps kSeriesRdb;
extern const ReplicaOps kSeriesReplica;
extern const ImportOps kSeriesImport;

ConstList<CommandSpec> series_commands();
ConstList<CommandSpec> link_commands();
ConstList<CommandSpec> label_commands();

}  // namespace series
}  // namespace quorate::redis
