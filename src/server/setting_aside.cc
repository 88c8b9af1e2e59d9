#include "server/setting_aside.h"

#include <fmt/format.h>

#include "quorate/runtime/utc_time.h"

namespace quorate::server {

runtime::Status move_own_files(runtime::FileSystem& files, const std::string& directory,
                               const std::string& folder) {
  runtime::Status status = files.sync_directory(directory);
  const auto names = files.list(directory);
  if (!names) return std::unexpected(names.error());
  for (const std::string& name : *names) {
    const bool is_own = name == "rows" || name == "node.identity" || name == "members" ||
                        name == "promises" || name.ends_with(".qj");
    if (!status || !is_own) continue;
    status =
        files.rename(fmt::format("{}/{}", directory, name), fmt::format("{}/{}", folder, name));
  }
  if (status) status = files.sync_directory(folder);
  return status ? files.sync_directory(directory) : status;
}

// The time has no colons, which the volumes of some hosts refuse in a name.
std::string unused_path(runtime::FileSystem& files, const runtime::Clock& clock,
                        const std::string& stem) {
  for (uint64_t unix_s = clock.wall_ms() / 1000;; ++unix_s) {
    std::string time = runtime::format_utc_time(unix_s);
    std::erase_if(time, [](char letter) { return letter == ':' || letter == '-'; });
    std::string path = fmt::format("{}-{}", stem, time);
    if (!files.exists(path)) return path;
  }
}

}  // namespace quorate::server
