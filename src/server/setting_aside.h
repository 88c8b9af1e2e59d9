// These functions move files out of the way without deleting them.
//
// Thread: any; they block the caller.
#pragma once

#include <string>

#include "quorate/runtime/clock.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/files.h"

namespace quorate::server {

// Moves the node's journals, rows, identity and member list from `directory` into `folder`,
// durably. After a crash a second call moves the rest. REQUIRES: none of the files is open.
runtime::Status move_own_files(runtime::FileSystem& files, const std::string& directory,
                               const std::string& folder);

// Returns a path that does not exist and is never returned again: `stem`, and the current time.
std::string unused_path(runtime::FileSystem& files, const runtime::Clock& clock,
                        const std::string& stem);

}  // namespace quorate::server
