// File and FileSystem put all file access behind an interface, so that the simulator can tear,
// lose, reorder and fail writes.
//
// Offsets and sizes are in bytes. Every operation may fail with an Error whose code is the errno,
// and failures are not retried. Data from write_at() is durable only after a later sync_data() of
// the same file has returned. A created, renamed or removed name is durable only after
// sync_directory(). Thread: a File is used by one thread at a time, except that sync_data() may run
// concurrently with write_at(). A FileSystem may be used by all threads.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/runtime/error.h"

namespace quorate::runtime {

class File {
 public:
  virtual ~File() = default;
  virtual Status write_at(uint64_t offset, std::string_view bytes) = 0;
  // Reads up to into.size() bytes; fewer only at the end of the file.
  virtual Result<size_t> read_at(uint64_t offset, std::span<char> into) = 0;
  virtual Status sync_data() = 0;
  // Reserves disk space for [0, bytes) and extends the file to that size with zeros. Fails with
  // ENOSPC if the disk is full.
  virtual Status allocate(uint64_t bytes) = 0;
  virtual Status truncate(uint64_t bytes) = 0;
  virtual Result<uint64_t> size() = 0;
  // Returns an offset, at most size(), after which the file has only preallocated zeros that were
  // never written. Ranges that have been read may count as written.
  virtual Result<uint64_t> written_end() { return size(); }
};

// The lock is held until this object is destroyed or the process ends.
class FileLock {
 public:
  virtual ~FileLock() = default;
};

enum class OpenMode : uint8_t {
  read_only,       // must exist
  read_write,      // must exist
  create,          // created if missing
  create_new,      // must not exist
  create_private,  // like `create`, but only the owner may read a new file
};

class FileSystem {
 public:
  virtual ~FileSystem() = default;
  virtual Result<std::unique_ptr<File>> open(const std::string& path, OpenMode mode) = 0;
  virtual Status remove(const std::string& path) = 0;  // a file or an empty directory
  // Replaces `to` if it exists, atomically.
  virtual Status rename(const std::string& from, const std::string& to) = 0;
  // Names (not paths) of the directory's entries, sorted.
  virtual Result<std::vector<std::string>> list(const std::string& directory) = 0;
  // Creates the directory and its parents. It is not an error if the directory exists.
  virtual Status make_directory(const std::string& directory) = 0;
  virtual Status sync_directory(const std::string& directory) = 0;
  virtual bool exists(const std::string& path) = 0;
  // The file's modification time, in Unix ms.
  virtual Result<uint64_t> modified_ms(const std::string& path) = 0;
  // Takes an exclusive advisory lock on `path`, which is created if missing. Fails with EWOULDBLOCK
  // if another process or another FileLock holds the lock.
  virtual Result<std::unique_ptr<FileLock>> lock(const std::string& path) = 0;
};

std::unique_ptr<FileSystem> make_posix_file_system();
// Returns a file system that is always empty. Every write succeeds, and is discarded.
std::unique_ptr<FileSystem> make_null_file_system();

// Disables copy-on-write for an empty file. A copy-on-write file system (btrfs) needs free space
// even to overwrite allocated blocks, which fails on a full disk. Other file systems write in place
// anyway.
void disable_copy_on_write(int descriptor);

// These read and replace whole files. replace_file() is atomic and durable: it writes and syncs a
// temporary file, renames it, and syncs the directory.
Result<std::string> read_file(FileSystem& files, const std::string& path);
Status replace_file(FileSystem& files, const std::string& path, std::string_view contents,
                    OpenMode mode = OpenMode::create);

}  // namespace quorate::runtime
