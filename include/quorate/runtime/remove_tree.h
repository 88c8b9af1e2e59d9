// remove_tree() removes a file, or a directory with all that it contains. A symbolic link is
// removed and not followed. Thread: any; it blocks the caller.
#pragma once

#include <string>

#include "quorate/runtime/error.h"
#include "quorate/runtime/files.h"

namespace quorate::runtime {

Status remove_tree(FileSystem& files, const std::string& path);

}  // namespace quorate::runtime
