// RdbDownload: takes an RDB to disk as it comes from a master, without holding up the shard. The
// file goes with this, unless leave() was called.
//
// Errors: the first one is what finish() is told. Thread: the loop's; the file is written on a
// thread of its own.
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
  // `disk` writes it. `written`: some of what waited has been. REQUIRES: loop and files outlive it.
  RdbDownload(runtime::Loop& loop, std::unique_ptr<runtime::Executor> disk,
              runtime::FileSystem& files, std::string path, std::function<void()> written);

  ~RdbDownload();

  // For the next start, which begins to load it anew.
  void leave() { leaves_ = true; }
  void write(std::string_view bytes);
  size_t waiting_bytes() const { return waiting_bytes_; }
  // `done` is called on the loop once all is written, with the database in which the master's
  // stream continues (RdbFileReader::stream_db) or with the error.
  using Finished = std::function<void(const runtime::Result<uint64_t>& stream_db)>;
  void finish(Finished done);

 private:
  struct Output;  // of the other thread

  void send_piece();

  runtime::Loop& loop_;
  const std::function<void()> written_;
  const std::shared_ptr<Output> output_;
  std::string piece_;
  size_t waiting_bytes_ = 0;
  bool leaves_ = false;
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>();
  const std::unique_ptr<runtime::Executor> disk_;  // the first to go
};

}  // namespace quorate::redis
