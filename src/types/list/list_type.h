// Declares the parts of the list type, which list_type.cc assembles into its TypeOps.
#pragma once

#include "quorate/protocol/table/type_ops.h"

namespace quorate::redis {

extern const TypeOps kListType;
extern const RdbOps kListRdb;
extern const ReplicaOps kListReplica;
extern const ImportOps kListImport;

// Each of these is defined at the end of the file with its name.
ConstList<CommandSpec> list_commands();

}  // namespace quorate::redis
