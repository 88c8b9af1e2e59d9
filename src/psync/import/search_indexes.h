// Reads the definitions of another server's search indexes, which --import copies after the keys.
//
// No command returns a definition, so it is rebuilt from FT.INFO, which lacks aliases and
// EF_RUNTIME. Thread: that of the loop. Source: RediSearch 2.10.
#pragma once

#include <string>
#include <vector>

#include "psync/import/remote_server.h"

namespace quorate::redis {

// The words of an FT._CREATEIFNX. The second is the name of the index.
using IndexCreation = std::vector<std::string>;

// A server without the search module has no indexes.
runtime::Result<std::vector<IndexCreation>> read_indexes(Worker& worker, RemoteServer& server);

}  // namespace quorate::redis
