// These functions store the RDB file that a client sends with DYN.UPLOAD, so that DYN.LOAD can load
// it. The data directory has at most one such file, because a new upload removes earlier ones.
//
// Thread: any; file I/O blocks the caller.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "quorate/runtime/error.h"
#include "quorate/runtime/files.h"

namespace quorate::server {

// Writes `bytes` at `offset` of the file upload-<id>.rdb. A write may be repeated, but must leave
// no hole. Offset 0 begins an upload, and without bytes it only removes the earlier ones.
runtime::Status write_upload(runtime::FileSystem& files, const std::string& directory, uint64_t id,
                             uint64_t offset, std::string_view bytes);

}  // namespace quorate::server
