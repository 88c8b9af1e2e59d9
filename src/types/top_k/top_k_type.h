// The parts of the top-k type, which top_k_type.cc assembles.
#pragma once

#include "quorate/protocol/table/type_ops.h"

namespace quorate::redis {

extern const TypeOps kTopKType;
extern const RdbOps kTopKRdb;
extern const ImportOps kTopKImport;

ConstList<CommandSpec> top_k_commands();

}  // namespace quorate::redis
