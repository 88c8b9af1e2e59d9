// The parts of the Bloom filter type, which bloom_type.cc assembles.
#pragma once

#include "quorate/protocol/table/type_ops.h"

namespace quorate::redis {

inline constexpr uint64_t kDefaultBloomCapacity = 100;
inline constexpr double kDefaultBloomErrorRate = 0.01;

extern const TypeOps kBloomType;
extern const RdbOps kBloomRdb;
extern const ReplicaOps kBloomReplica;
extern const ImportOps kBloomImport;

ConstList<CommandSpec> bloom_commands();

}  // namespace quorate::redis
