#include "server/redis_files.h"

#include <utility>

#include "quorate/config/config_directives.h"

#include "server/append_only_files.h"

namespace quorate::server {
namespace {

constexpr uint64_t kMsPerS = 1000;

// Returns the time that the dump states as its creation time. It has no later write.
uint64_t dump_moment_s(runtime::FileSystem& files, const std::string& path) {
  const auto file = files.open(path, runtime::OpenMode::read_only);
  if (file) {
    if (const auto saved_s = redis::dump_moment_s(**file)) return *saved_s;
  }
  return files.modified_ms(path).value_or(0) / kMsPerS;
}

// REQUIRES: there are append-only files.
bool is_append_only(runtime::FileSystem& files, const Config& config, const std::string& dump,
                    const std::string& last_append_only, NewerFiles newer) {
  const auto named = config.ignored.find("appendonly");
  if (named != config.ignored.end()) return named->second == "yes";
  if (!files.exists(dump)) return true;
  if (newer != NewerFiles::unknown) return newer == NewerFiles::append_only;
  return files.modified_ms(last_append_only).value_or(0) / kMsPerS >= dump_moment_s(files, dump);
}

}  // namespace

runtime::Result<RedisFiles> find_redis_files(runtime::FileSystem& files,
                                             const std::string& directory, const Config& config,
                                             NewerFiles newer) {
  const std::string dump = directory + "/" + config.dbfilename;
  const bool has_dump = files.exists(dump);
  auto append_only = AppendOnlyFiles(files, directory, config).find();
  if (!append_only) return std::unexpected(append_only.error());
  RedisFiles found;
  found.may_be_cut_off = find_directive("aof-load-truncated")->get(config) == "yes";
  if (append_only->empty()) {
    if (has_dump) found.paths = {dump};
    return found;
  }
  found.append_only = is_append_only(files, config, dump, append_only->back(), newer);
  found.left = append_only->back();
  if (found.append_only) {
    found.left = has_dump ? dump : "";
    found.paths = *std::move(append_only);
  } else if (has_dump) {
    found.paths = {dump};
  }
  return found;
}

runtime::Result<redis::SourceFiles> RedisFiles::open(runtime::FileSystem& files) const {
  redis::SourceFiles opened;
  opened.append_only = append_only;
  opened.may_be_cut_off = may_be_cut_off;
  for (const std::string& path : paths) {
    auto file = files.open(path, runtime::OpenMode::read_only);
    if (!file) return std::unexpected(file.error());
    const auto bytes = (*file)->size();
    if (!bytes) return std::unexpected(bytes.error());
    opened.files.push_back({path, *std::move(file), *bytes});
  }
  return opened;
}

}  // namespace quorate::server
