// Declares the parts of the sorted set type, which sorted_set_type.cc assembles into its TypeOps.
#pragma once

#include "quorate/protocol/table/type_ops.h"

#include "types/named_elements.h"

namespace quorate::redis {

extern const TypeOps kSortedSetType;
extern const RdbOps kSortedSetRdb;
extern const ReplicaOps kSortedSetReplica;
extern const ImportOps kSortedSetImport;
extern const NamedElements kSortedSetElements;

// Each of these is defined at the end of the file with its name.
ConstList<CommandSpec> sorted_set_commands();
ConstList<CommandSpec> sorted_set_algebra_commands();
ConstList<CommandSpec> sorted_set_range_commands();
ConstList<CommandSpec> geo_commands();

}  // namespace quorate::redis
