// The parts of the cuckoo filter type, which cuckoo_type.cc assembles.
#pragma once

#include "quorate/protocol/table/type_ops.h"

namespace quorate::redis {

extern const TypeOps kCuckooType;
extern const RdbOps kCuckooRdb;
extern const ReplicaOps kCuckooReplica;
extern const ImportOps kCuckooImport;

ConstList<CommandSpec> cuckoo_commands();

}  // namespace quorate::redis
