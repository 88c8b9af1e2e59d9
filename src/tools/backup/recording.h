// A Recording is one connection of a continuous backup. It writes the replication stream of one
// node to a generation, and confirms each restore point that it has stored.
//
// Thread: that of the loop.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "quorate/tools/backup/backup_tools.h"
#include "quorate/tools/backup/generation_writer.h"

#include "tools/import/stream_reader.h"
#include "tools/import/worker.h"

namespace quorate::redis {

class Recording final : private StreamReader::Listener {
 public:
  // It continues `resumed` if the node still has the stream from there, and otherwise begins a new
  // generation. `changed` is called after each restore point and at the end. REQUIRES: the job
  // outlives this object, and `number` is unique in the process.
  Recording(const BackupJob& job, const ServerUrl& node, uint64_t number,
            std::optional<BackupGeneration> resumed, std::function<void()> changed);

  void stop() { reader_.stop(); }
  // REQUIRES: this is true before the object is destroyed.
  bool has_ended() const { return has_ended_; }
  const runtime::Status& status() const { return status_; }
  bool has_disk_failed() const { return has_disk_failed_; }

  // Tells the node that another recording has failed. REQUIRES: generation() is not null.
  void report_failed_base();

  const ServerUrl& node() const { return node_; }
  // Returns the generation once this connection has stored a restore point in it, or else null.
  const GenerationWriter* generation() const { return has_point_ ? writer_.get() : nullptr; }
  // The time since the last restore point, or since the commands began; 0 before that.
  uint64_t stalled_us() const;

 private:
  bool is_backup() const override { return true; }
  runtime::Status on_full_sync(const StreamPosition& position) override;
  runtime::Status on_rdb(std::string_view bytes) override;
  runtime::Status on_stream_begin() override;
  runtime::Status on_command(Args words, std::string_view encoded) override;

  void run(Worker& worker);
  runtime::Status checked(runtime::Status written);
  void confirm();
  runtime::Status add_optional_command(Args words);
  runtime::Status store_users();

  const BackupJob& job_;
  const ServerUrl node_;
  const uint64_t number_;
  std::optional<BackupGeneration> resumed_;
  const std::function<void()> changed_;
  StreamReader reader_;
  std::unique_ptr<GenerationWriter> writer_;
  runtime::Status status_;
  bool has_point_ = false, has_ended_ = false, has_disk_failed_ = false;
  std::optional<uint64_t> confirmed_us_;
  std::optional<std::string> users_;  // as they were last stored; empty if they cannot be read
  Worker worker_;
};

}  // namespace quorate::redis
