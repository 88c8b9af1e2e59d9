// BackupFolder is the folder of a continuous backup. It has one subfolder for each generation: a
// base, and the increments that follow it. A generation is a multi-part append-only file of Redis 7
// together with an index (backup_index.h), and is named after its first restore point.
//
// Thread: one at a time; file I/O blocks the caller.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/psync/master/backup_marks.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/files.h"
#include "quorate/tools/backup/backup_index.h"

namespace quorate::redis {

struct BackupGeneration {
  static constexpr std::string_view kManifest = "appendonly.aof.manifest";
  // These two names end with the time of the restore point that the file follows, or with 0 if it
  // precedes the first. One is an empty file that marks a flush, and the other has a BackupSource.
  static constexpr std::string_view kFlushMark = "flush-after-", kSource = "source-after-";
  static constexpr std::string_view kBase = "appendonly.aof.1.base.rdb";
  static constexpr std::string_view kIncrements = "appendonly.aof.1.incr.aof";
  static constexpr std::string_view kIndex = "restore-points";

  std::string path;
  // Its points are limited to those for which the files are long enough. There may be none.
  BackupIndex index = {};
  std::string damage = {};  // why restore points are missing at its end; empty if none is
  // These two go by the times in the names of their files. Release 0.14.0 has written no sources.
  std::set<uint64_t> flushed_after_ms = {};
  std::map<uint64_t, BackupSource> sources = {};
  bool has_empty_base = false;

  // The name of the ACL file for the restore points after that one, or with 0 for the first.
  static std::string users_file(uint64_t after_ms);
  std::string file(std::string_view name) const { return path + "/" + std::string(name); }
};

class BackupFolder {
 public:
  // REQUIRES: `files` outlives this object.
  BackupFolder(runtime::FileSystem& files, std::string path)
      : files_(files), path_(std::move(path)) {}

  runtime::FileSystem& files() const { return files_; }
  const std::string& path() const { return path_; }
  std::string path_of_generation(uint64_t first_point_ms) const;
  // A generation has such a path until it has a restore point.
  std::string path_of_partial(uint64_t number) const;

  // Returns the generations, oldest first. It checks the sizes of files, but not their contents.
  runtime::Result<std::vector<BackupGeneration>> generations() const;
  runtime::Status remove_partials() const;
  // Removes the generations that are not needed for the last `keep_s` seconds of the backup.
  runtime::Status remove_expired(uint64_t keep_s) const;

  // Writes the base and the increments up to the restore point of that second, or else up to the
  // newest one, as a single append-only file. It fails if that point is missing or depends on
  // damaged bytes, and then names the nearest times. Without a second it also fails if the server
  // has lost keys before the newest point (data_losses.h). `progress` gets the bytes done and in
  // all.
  using Progress = std::function<void(uint64_t done, uint64_t all)>;
  runtime::Result<RestorePoint> extract(std::optional<uint64_t> until_s, runtime::File& to,
                                        const Progress& progress) const;
  // Returns the generations without the points that depend on damaged bytes. It reads all files.
  runtime::Result<std::vector<BackupGeneration>> verified_generations(
      const Progress& progress) const;
  // Returns the lines of ACL LIST as of that restore point.
  runtime::Result<std::string> users_at(const RestorePoint& point) const;
  // Returns the colocation rules as of that restore point.
  runtime::Result<std::vector<std::string>> rules_at(const RestorePoint& point) const;

 private:
  BackupGeneration read_generation(const std::string& name) const;

  runtime::FileSystem& files_;
  std::string path_;
};

}  // namespace quorate::redis
