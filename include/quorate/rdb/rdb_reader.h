// Parses one RDB value of Redis or Valkey, in any encoding that Quorate knows.
//
// Errors: input.ok() becomes false if the value is malformed; the visitor may have received parts
// of it by then. Memory use is bounded by a constant factor of the input, or of the part of a file
// that is being read. Thread: any. Source: Redis 7.4 rdb.c.
#pragma once

#include <optional>
#include <string>

#include "quorate/rdb/rdb_input.h"
#include "quorate/rdb/rdb_value.h"

namespace quorate::redis {

// Returns nothing for an encoding that Quorate cannot read, or that several types share.
std::optional<ValueType> type_of(RdbEncoding encoding);
// Also recognizes the types of modules, by the value at which `input` stands. It consumes nothing.
std::optional<ValueType> type_of(RdbEncoding encoding, RdbInput& input);

// Describes an unreadable encoding and the server that writes it, for an error message.
std::string name_of_unknown(RdbEncoding encoding);

// Reads what follows the encoding byte.
void read_value(RdbInput& input, RdbEncoding encoding, RdbVisitor& visitor);

}  // namespace quorate::redis
