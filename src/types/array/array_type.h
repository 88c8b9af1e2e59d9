// Declares the parts of the array type, which array_type.cc assembles into its TypeOps.
#pragma once

#include "quorate/protocol/table/type_ops.h"

namespace quorate::redis {

extern const TypeOps kArrayType;
extern const RdbOps kArrayRdb;
extern const ReplicaOps kArrayReplica;
extern const ImportOps kArrayImport;

// Each of these is defined at the end of the file with its name.
ConstList<CommandSpec> array_commands();
ConstList<CommandSpec> array_query_commands();

}  // namespace quorate::redis
