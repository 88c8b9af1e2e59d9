// GenerationWriter writes one generation of a continuous backup (backup_folder.h).
//
// A restore point is listed in the index only after all bytes before it are synced. Commands wait
// in memory for the next restore point, unless they are many, so the increments usually end at one.
// The destructor discards what follows the last restore point, or the generation if it has none.
//
// After an error it must only be destroyed. Thread: one at a time; file I/O blocks the caller.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/tools/backup/backup_folder.h"

namespace quorate::redis {

class GenerationWriter {
 public:
  // REQUIRES: the folder outlives this object.
  explicit GenerationWriter(const BackupFolder& folder) : folder_(folder) {}
  ~GenerationWriter();
  GenerationWriter(const GenerationWriter&) = delete;
  GenerationWriter& operator=(const GenerationWriter&) = delete;

  // One of these two is called first. `number` distinguishes the generations that are being begun.
  runtime::Status begin(uint64_t number, std::string replication_id);
  // Continues after the generation's last restore point. REQUIRES: it has no damage.
  runtime::Status resume(const BackupGeneration& generation);

  // REQUIRES: begin() was called, and nothing else since.
  runtime::Status add_to_base(std::string_view bytes);
  runtime::Status add_command(std::string_view encoded);
  runtime::Status add_point(uint64_t time_ms, uint64_t offset);
  // Stores the lines of ACL LIST for the restore points that follow.
  runtime::Status store_users(std::string_view lines);
  // Stores the description of the server for the restore points that follow, if it has changed.
  runtime::Status store_source(const BackupSource& source);
  // Marks that a flush follows the last restore point, or precedes the first.
  runtime::Status mark_flush();

  const std::string& path() const { return generation_.path; }
  uint64_t base_bytes() const { return generation_.index.base.bytes; }
  // These are empty until the generation has a restore point.
  const std::optional<RestorePoint>& first_point() const { return first_; }
  const std::optional<RestorePoint>& last_point() const { return last_; }

 private:
  runtime::Status open(std::unique_ptr<runtime::File>& file, std::string_view name,
                       runtime::OpenMode mode);
  uint64_t last_point_ms() const { return last_ ? last_->time_ms : 0; }
  runtime::Status write_increments();
  runtime::Status append_to_index(const std::string& line);
  runtime::Status publish(uint64_t time_ms);

  const BackupFolder& folder_;
  BackupGeneration generation_;  // without its points
  std::unique_ptr<runtime::File> base_, increments_, index_;
  FilePrefix written_;     // of the increments
  std::string unwritten_;  // follows that
  std::optional<RestorePoint> first_, last_;
  bool point_in_doubt_ = false;  // The index may list a point after `last_`.
};

}  // namespace quorate::redis
