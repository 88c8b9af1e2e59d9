// This file implements the file system of a node without persistence.
#include <cerrno>

#include "quorate/runtime/files.h"

namespace quorate::runtime {
namespace {

class NullFile final : public File {
 public:
  Status write_at(uint64_t, std::string_view) override { return {}; }
  Result<size_t> read_at(uint64_t, std::span<char>) override { return 0; }
  Status sync_data() override { return {}; }
  Status allocate(uint64_t) override { return {}; }
  Status truncate(uint64_t) override { return {}; }
  Result<uint64_t> size() override { return 0; }
};

class NullFileSystem final : public FileSystem {
 public:
  Result<std::unique_ptr<File>> open(const std::string& path, OpenMode mode) override {
    const bool must_exist = mode == OpenMode::read_only || mode == OpenMode::read_write;
    if (must_exist) return fail_errno(ENOENT, "open " + path);
    return std::make_unique<NullFile>();
  }
  Status remove(const std::string&) override { return {}; }
  Status rename(const std::string&, const std::string&) override { return {}; }
  Result<std::vector<std::string>> list(const std::string&) override { return {}; }
  Status make_directory(const std::string&) override { return {}; }
  Status sync_directory(const std::string&) override { return {}; }
  bool exists(const std::string&) override { return false; }
  Result<uint64_t> modified_ms(const std::string& path) override {
    return fail_errno(ENOENT, "stat " + path);
  }
  Result<std::unique_ptr<FileLock>> lock(const std::string&) override {
    return std::make_unique<FileLock>();
  }
};

}  // namespace

std::unique_ptr<FileSystem> make_null_file_system() { return std::make_unique<NullFileSystem>(); }

}  // namespace quorate::runtime
