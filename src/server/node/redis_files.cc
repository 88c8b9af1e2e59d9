#include "server/node/redis_files.h"

#include <algorithm>
#include <utility>

#include "server/config/config_directives.h"
#include "server/config/config_syntax.h"

namespace quorate::server {
namespace {

std::string value_of(const Config& config, std::string_view directive) {
  return find_directive(directive)->get(config);
}

// Where the append-only files of a configuration are.
struct AofPlace {
  AofPlace(const std::string& directory, const Config& config)
      : name(value_of(config, "appendfilename")),
        folder(directory + "/" + value_of(config, "appenddirname")),
        single(directory + "/" + name) {}

  std::string manifest() const { return folder + "/" + name + ".manifest"; }

  std::string name;
  std::string folder;
  std::string single;  // of Redis 6 and before
};

// Returns an empty list if there are no append-only files.
runtime::Result<std::vector<std::string>> find_append_only(runtime::FileSystem& files,
                                                           const AofPlace& place) {
  std::vector<std::string> names;
  if (files.exists(place.manifest())) {
    const auto text = runtime::read_file(files, place.manifest());
    auto parsed = text ? parse_manifest(*text) : std::unexpected(text.error());
    if (!parsed) {
      return runtime::fail("Can't read '" + place.manifest() + "': " + parsed.error().message);
    }
    names = *std::move(parsed);
  }
  // Redis was killed while it moved the single file to its folder.
  const bool half_moved =
      names.size() == 1 && names[0] == place.name && !files.exists(place.folder + "/" + names[0]);
  if ((names.empty() || half_moved) && files.exists(place.single)) return std::vector{place.single};
  for (std::string& name : names) name.insert(0, place.folder + "/");
  return names;
}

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
                    const std::string& last_append_only) {
  const auto named = config.ignored.find("appendonly");
  if (named != config.ignored.end()) return named->second == "yes";
  if (!files.exists(dump)) return true;
  return files.modified_ms(last_append_only).value_or(0) / kMsPerS >= dump_moment_s(files, dump);
}

}  // namespace

runtime::Result<std::vector<std::string>> parse_manifest(std::string_view text) {
  std::vector<std::string> names, increments;
  while (!text.empty()) {
    const std::string_view line = text.substr(0, text.find('\n'));
    text.remove_prefix(std::min(line.size() + 1, text.size()));
    if (trimmed(line).empty() || line.front() == '#') continue;
    const auto words = split_line(line);
    std::string name, type;
    for (size_t i = 0; words && i + 1 < words->size(); i += 2) {
      if (equal_nocase((*words)[i], "file")) name = (*words)[i + 1];
      if (equal_nocase((*words)[i], "type")) type = (*words)[i + 1];
    }
    const bool known = type == "b" || type == "i" || type == "h";
    if (name.empty() || name.find('/') != name.npos || !known) {
      return runtime::fail("no line of a manifest: " + std::string(line));
    }
    if (type == "b") names.insert(names.begin(), name);
    if (type == "i") increments.push_back(name);
  }
  names.insert(names.end(), increments.begin(), increments.end());
  return names;
}

runtime::Result<RedisFiles> find_redis_files(runtime::FileSystem& files,
                                             const std::string& directory, const Config& config) {
  const std::string dump = directory + "/" + config.dbfilename;
  const bool has_dump = files.exists(dump);
  auto append_only = find_append_only(files, AofPlace(directory, config));
  if (!append_only) return std::unexpected(append_only.error());
  RedisFiles found;
  found.may_be_cut_off = value_of(config, "aof-load-truncated") == "yes";
  if (append_only->empty()) {
    if (has_dump) found.paths = {dump};
    return found;
  }
  found.append_only = is_append_only(files, config, dump, append_only->back());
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
