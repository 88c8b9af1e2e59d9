// Reading one value of Redis or Valkey in any encoding that Quorate knows.
//
// Errors: input.ok() turns false if the value is malformed; the visitor may have got parts of it
// then. Memory stays within a constant factor of the input, or of its piece that is being read.
// Thread: any. Source: Redis 7.4 rdb.c.
#pragma once

#include <optional>
#include <string>

#include "quorate/rdb/rdb_input.h"
#include "quorate/rdb/rdb_value.h"

namespace quorate::redis {

// Nothing: values of this encoding cannot be read, as those of modules.
std::optional<ValueType> type_of(RdbEncoding encoding);

// What a value is that cannot be read, and who writes it, for an error.
std::string name_of_unknown(RdbEncoding encoding);

// Reads what follows the byte that says the encoding.
void read_value(RdbInput& input, RdbEncoding encoding, RdbVisitor& visitor);

// What follows the byte that says RdbEncoding::module, or comes from a module apart from any key.
void skip_module_value(RdbInput& input);
void skip_module_data(RdbInput& input);

}  // namespace quorate::redis
