// A row store on a disk that is full, refuses writes or loses power.
#include <cerrno>
#include <csignal>
#include <fcntl.h>
#include <filesystem>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <set>
#include <string>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <thread>
#include <unistd.h>

#include "storage/row_store_rig.h"

namespace {
std::set<std::string> synced_paths;
}

// In place of the one of libc.
extern "C" int fsync(int descriptor) {
  const std::string link = "/proc/self/fd/" + std::to_string(descriptor);
  synced_paths.insert(std::filesystem::read_symlink(link));
  return static_cast<int>(::syscall(SYS_fsync, descriptor));
}

namespace quorate::storage {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::Pair;

class RowStoreDisk : public RowStoreRig {};

// Files of this process may not grow beyond `bytes` while this lives: a disk that is full.
class FileSizeLimit {
 public:
  explicit FileSizeLimit(uint64_t bytes) : signal_(std::signal(SIGXFSZ, SIG_IGN)) {
    ::getrlimit(RLIMIT_FSIZE, &before_);
    const rlimit limit{bytes, before_.rlim_max};
    ::setrlimit(RLIMIT_FSIZE, &limit);
  }
  ~FileSizeLimit() {
    ::setrlimit(RLIMIT_FSIZE, &before_);
    std::signal(SIGXFSZ, signal_);
  }

 private:
  void (*signal_)(int);
  rlimit before_{};
};

TEST_F(RowStoreDisk, ACommitThatCannotBeWrittenLeavesTheStoreUsable) {
  put_all({{{1, 0, 1}, "kept"}});
  {
    const FileSizeLimit full(store_->statistics().file_bytes + 100000);
    auto write = begin_write();
    for (uint64_t i = 2; i < 1000; ++i) ASSERT_TRUE(write->put({1, 0, i}, std::string(900, 'x')));
    const auto committed = write->commit();
    ASSERT_FALSE(committed.has_value());
    EXPECT_EQ(committed.error().errno_value, EFBIG);  // and not EIO, as LMDB says
    EXPECT_THAT(committed.error().message, HasSubstr("File too large"));
    EXPECT_THAT(collect_all(), ElementsAre(Pair(RowKey{1, 0, 1}, "kept")));
  }
  put_all({{{1, 0, 2}, "there is space again"}});
  reopen();
  EXPECT_EQ(collect_all().size(), 2u);
}

TEST_F(RowStoreDisk, AStoreThatWasMadeOutlivesAPowerCut) {
  EXPECT_TRUE(synced_paths.contains(options_.directory));
  EXPECT_TRUE(synced_paths.contains(root_));
}

// LMDB writes to it through a map, which ends the process where there is no block.
TEST_F(RowStoreDisk, TheLockFileHasAllItsBlocks) {
  struct stat status{};
  ASSERT_EQ(::stat((options_.directory + "/lock.mdb").c_str(), &status), 0);
  EXPECT_GE(status.st_blocks * 512, status.st_size);
}

// LMDB writes the pages with the roots through a descriptor of its own.
void make_roots_read_only(const std::string& file) {
  const int read_only = ::open(file.c_str(), O_RDONLY);
  ASSERT_GE(read_only, 0);
  for (const auto& entry : std::filesystem::directory_iterator("/proc/self/fd")) {
    std::error_code gone;
    const int number = std::stoi(entry.path().filename());
    if (std::filesystem::read_symlink(entry, gone) != file) continue;
    if ((::fcntl(number, F_GETFL) & O_DSYNC) != 0) EXPECT_EQ(::dup2(read_only, number), number);
  }
  ::close(read_only);
}

TEST_F(RowStoreDisk, AFailedWriteOfTheRootsIsOverWithTheNextTransaction) {
  put_all({{{1, 0, 1}, "kept"}});
  auto read = begin_read();
  make_roots_read_only(data_file());
  {
    auto write = begin_write();
    ASSERT_TRUE(write->put({1, 0, 2}, "refused"));
    const auto committed = write->commit();
    ASSERT_FALSE(committed);
    EXPECT_EQ(committed.error().errno_value, EBADF);
  }
  EXPECT_THAT(collect(*read), ElementsAre(Pair(RowKey{1, 0, 1}, "kept")));
  // The next one waits for the reader.
  std::thread reader([&read] {
    EXPECT_FALSE(read->refresh());
    read.reset();
  });
  EXPECT_EQ(get({1, 0, 1}), "kept");
  reader.join();
  put_all({{{1, 0, 2}, "new"}});
  EXPECT_EQ(get({1, 0, 2}), "new");
  reopen();
  EXPECT_EQ(collect_all().size(), 2u);
}

}  // namespace
}  // namespace quorate::storage
