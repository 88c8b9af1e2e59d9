// The table of all data types. The server passes it to the modules below this one, through
// CommandTable::add_types(). Thread: any.
#pragma once

#include "quorate/protocol/table/type_ops.h"

namespace quorate::redis {

TypeTable all_types();

}  // namespace quorate::redis
