// Reads the definitions and the state of another server's search indexes, for --import and
// --compare.
//
// No command returns a definition, so it is rebuilt from FT.INFO, which lacks aliases and
// EF_RUNTIME. Thread: that of the loop. Source: RediSearch 2.10 and valkey-search 1.2.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "tools/import/remote_server.h"

namespace quorate::redis {

// The words of an FT.CREATE. The second is the name of the index.
using IndexCreation = std::vector<std::string>;

struct RemoteIndex {
  IndexCreation creation;
  std::vector<std::vector<std::string>> synonyms;  // the commands that add them, in sorted order
  // The type of the keys, the prefixes, the filter, and the path, name and type of each field.
  // Servers describe these in the same way, unlike the options of the fields.
  std::vector<std::string> outline;

  const std::string& name() const { return creation[1]; }
};

// A server without the search module has no indexes. The error has the code EACCES if the user
// may not list them.
runtime::Result<std::vector<RemoteIndex>> read_indexes(Worker& worker, RemoteServer& server);

// Returns whether a reply to FT.CREATE says that the server has an index of that name.
bool is_existing_index_error(std::string_view reply);
// Returns whether a reply to FT.INFO says that the index still lacks keys that were there before.
bool is_index_being_built(std::string_view info);

}  // namespace quorate::redis
