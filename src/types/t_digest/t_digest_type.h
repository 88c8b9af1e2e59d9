// The parts of the t-digest type, which t_digest_type.cc assembles.
#pragma once

#include "quorate/protocol/table/type_ops.h"

namespace quorate::redis {

extern const TypeOps kTDigestType;
extern const RdbOps kTDigestRdb;
extern const ImportOps kTDigestImport;

ConstList<CommandSpec> t_digest_commands();

}  // namespace quorate::redis
