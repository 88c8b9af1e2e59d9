// EventFile keeps a node's EventLog across restarts.
//
// Events are appended without a sync, because the other nodes have them too. The file is replaced
// when it has grown, and after an error or damage. Thread: the control thread.
#pragma once

#include <cstddef>
#include <span>
#include <string>

#include "quorate/events/event_log.h"
#include "quorate/runtime/disk_jobs.h"
#include "quorate/runtime/files.h"

namespace quorate::server {

class EventFile {
 public:
  // Reads the file into `log`. REQUIRES: all references outlive it.
  EventFile(runtime::Executor& here, runtime::Executor& disk, runtime::FileSystem& files,
            std::string path, EventLog& log);

  // REQUIRES: the log has them.
  void add(std::span<const runtime::Event> events);
  // The same for a node whose loop has stopped. It blocks on the disk.
  void close(std::span<const runtime::Event> events);

 private:
  runtime::DiskJobs::Job next_job();
  void write();

  runtime::FileSystem& files_;
  const std::string path_;
  const EventLog& log_;
  runtime::DiskJobs jobs_;
  std::string unwritten_;
  size_t appended_bytes_ = 0;
  bool must_replace_ = false;
};

}  // namespace quorate::server
