// Reads a value with the commands of its type, for a server that refuses DUMP or whose encoding
// Quorate does not know. Thread: that of the works.
#pragma once

#include <string_view>

#include "quorate/runtime/error.h"

#include "psync/import/copied_value.h"
#include "psync/import/remote_server.h"

namespace quorate::redis {

// The whole value as Quorate's DUMP gives it, with the expiry of hash fields and the consumer
// groups of a stream, but without the key's expiry. Errors: those of the connection.
runtime::Result<CopiedValue> read_plainly(Work& work, RemoteServer& server, unsigned db,
                                          std::string_view key);

}  // namespace quorate::redis
