// Declares the parts of the hash type, which hash_type.cc assembles into its TypeOps.
#pragma once

#include "quorate/protocol/table/type_ops.h"

#include "types/named_elements.h"

namespace quorate::redis {

extern const TypeOps kHashType;
extern const RdbOps kHashRdb;
extern const ReplicaOps kHashReplica;
extern const ImportOps kHashImport;
extern const NamedElements kHashElements;

// Each of these is defined at the end of the file with its name.
ConstList<CommandSpec> hash_commands();

}  // namespace quorate::redis
