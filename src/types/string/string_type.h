// Declares the parts of the string type, which string_type.cc assembles into its TypeOps.
#pragma once

#include "quorate/protocol/table/type_ops.h"

namespace quorate::redis {

extern const TypeOps kStringType;
extern const RdbOps kStringRdb;
extern const ReplicaOps kStringReplica;
extern const ImportOps kStringImport;

// Each of these is defined at the end of the file with its name.
ConstList<CommandSpec> string_commands();
ConstList<CommandSpec> counter_commands();
ConstList<CommandSpec> lcs_commands();
ConstList<CommandSpec> bitmap_commands();
ConstList<CommandSpec> hyperloglog_commands();

}  // namespace quorate::redis
