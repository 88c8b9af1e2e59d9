// Declares the parts of the stream type, which stream_type.cc assembles into its TypeOps.
#pragma once

#include "quorate/protocol/table/type_ops.h"

namespace quorate::redis {

extern const TypeOps kStreamType;
extern const RdbOps kStreamRdb;
extern const ReplicaOps kStreamReplica;
extern const ImportOps kStreamImport;

// Each of these is defined at the end of the file with its name.
ConstList<CommandSpec> stream_commands();
ConstList<CommandSpec> stream_claim_commands();
ConstList<CommandSpec> stream_delete_commands();
ConstList<CommandSpec> stream_group_commands();
ConstList<CommandSpec> stream_info_commands();
ConstList<CommandSpec> stream_producer_commands();

}  // namespace quorate::redis
