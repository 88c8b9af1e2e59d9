// Declares the parts of the set type, which set_type.cc assembles into its TypeOps.
#pragma once

#include "quorate/protocol/table/type_ops.h"

#include "types/named_elements.h"

namespace quorate::redis {

extern const TypeOps kSetType;
extern const RdbOps kSetRdb;
extern const ReplicaOps kSetReplica;
extern const ImportOps kSetImport;
extern const NamedElements kSetElements;

// Each of these is defined at the end of the file with its name.
ConstList<CommandSpec> set_commands();

}  // namespace quorate::redis
