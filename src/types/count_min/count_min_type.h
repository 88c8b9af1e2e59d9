// The parts of the count-min sketch type, which count_min_type.cc assembles.
#pragma once

#include "quorate/protocol/table/type_ops.h"

namespace quorate::redis {

extern const TypeOps kCountMinType;
extern const RdbOps kCountMinRdb;
extern const ImportOps kCountMinImport;

ConstList<CommandSpec> count_min_commands();

}  // namespace quorate::redis
