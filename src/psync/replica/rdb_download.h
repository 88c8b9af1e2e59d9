// RdbDownload writes a master's RDB file to disk as it arrives, without blocking the shard. The
// destructor removes the file, unless keep_file() was called.
//
// Errors: finish() reports the first one. Thread: the loop's; the file is written on a thread of
// its own.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "quorate/runtime/error.h"
#include "quorate/runtime/files.h"
#include "quorate/runtime/loop.h"

namespace quorate::redis {

class RdbDownload {
 public:
  // `disk` runs the writes, and `written` is called whenever waiting_bytes() has decreased.
  // REQUIRES: `loop` and `files` outlive this object.
  RdbDownload(runtime::Loop& loop, std::unique_ptr<runtime::Executor> disk,
              runtime::FileSystem& files, std::string path, std::function<void()> written);

  ~RdbDownload();

  // Keeps the file for the next start of the node, which loads it again.
  void keep_file() { keeps_file_ = true; }
  void write(std::string_view bytes);
  size_t waiting_bytes() const { return waiting_bytes_; }
  struct Summary {
    uint64_t stream_db = 0;  // where the master's stream continues (RdbFileReader::stream_db)
    bool has_keys = true;
  };
  // `done` is called on the loop once all is written.
  using Finished = std::function<void(const runtime::Result<Summary>& summary)>;
  void finish(Finished done);

 private:
  struct Output;  // Used only on the disk thread.

  void send_piece();

  runtime::Loop& loop_;
  const std::function<void()> written_;
  const std::shared_ptr<Output> output_;
  std::string piece_;
  size_t waiting_bytes_ = 0;
  bool keeps_file_ = false;
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>();
  const std::unique_ptr<runtime::Executor> disk_;  // Declared last, so that it is destroyed first.
};

}  // namespace quorate::redis
