// The type of Redis's module `vectorset`. VSIM and VLINKS need the graph, and are in
// search/vector_set. Source: Redis 8.8.
#pragma once

#include <cstdint>

#include "quorate/protocol/table/type_ops.h"
#include "quorate/rdb/rdb_ops.h"

namespace quorate::redis {

extern const TypeOps kVectorSetType;
extern const RdbOps kVectorSetRdb;
extern const ReplicaOps kVectorSetReplica;

ConstList<CommandSpec> vector_set_commands();
uint64_t digest_of_vector_set(RdbInput& input, RdbEncoding encoding);

}  // namespace quorate::redis
