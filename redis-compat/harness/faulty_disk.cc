// A library for LD_PRELOAD that lets a test hang and fail a server's disk, and cut its power
// (faulty_disk.py). QUORATE_DISK names a directory with these files:
//
//   fault     one byte, which the test may overwrite while the server runs
//   boot_id   replaces the kernel's
//   NAME.qj   eight bytes that say how far this journal file is synced
#include <array>
#include <atomic>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <dlfcn.h>
#include <fcntl.h>
#include <filesystem>
#include <string>
#include <string_view>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

namespace {

enum class Fault : char { none, hanging_writes, hanging_syncs, failing_syncs };

constexpr useconds_t kPollUs = 5000;

// By file descriptor, where the last write has ended. A journal is written in order.
std::array<std::atomic<off_t>, 65536> written_ends;

std::string disk_file(const std::string& name) {
  const char* const directory = std::getenv("QUORATE_DISK");
  if (directory == nullptr) std::abort();
  return std::string(directory) + "/" + name;
}

Fault current_fault() {
  static const volatile Fault* const fault = [] {
    const int file = ::open(disk_file("fault").c_str(), O_RDONLY | O_CLOEXEC);
    if (file < 0) std::abort();
    return static_cast<Fault*>(::mmap(nullptr, 1, PROT_READ, MAP_SHARED, file, 0));
  }();
  return *fault;
}

void note_synced(int file, off_t end) {
  std::error_code ignored;
  const auto path = std::filesystem::read_symlink("/proc/self/fd/" + std::to_string(file), ignored);
  if (path.extension() != ".qj") return;
  const int note = ::open(disk_file(path.filename()).c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
  ::syscall(SYS_pwrite64, note, &end, sizeof end, 0);
  ::close(note);
}

int sync_file(long call, int file) {
  const off_t end = written_ends.at(static_cast<size_t>(file));
  while (current_fault() == Fault::hanging_syncs) ::usleep(kPollUs);
  if (current_fault() == Fault::failing_syncs) {
    errno = EIO;
    return -1;
  }
  const auto result = static_cast<int>(::syscall(call, file));
  if (result == 0) note_synced(file, end);
  return result;
}

}  // namespace

extern "C" {

ssize_t pwrite(int file, const void* bytes, size_t size, off_t offset) {
  while (current_fault() == Fault::hanging_writes) ::usleep(kPollUs);
  const ssize_t written = ::syscall(SYS_pwrite64, file, bytes, size, offset);
  if (written > 0) written_ends.at(static_cast<size_t>(file)) = offset + written;
  return written;
}

ssize_t pwrite64(int file, const void* bytes, size_t size, off_t offset) {
  return pwrite(file, bytes, size, offset);
}

int fsync(int file) { return sync_file(SYS_fsync, file); }

int fdatasync(int file) { return sync_file(SYS_fdatasync, file); }

// The C++ library opens its file streams with one of these two, depending on how it was built.
FILE* fopen64(const char* path, const char* mode) {
  static const auto real = reinterpret_cast<decltype(&fopen64)>(::dlsym(RTLD_NEXT, "fopen64"));
  const bool is_boot_id = std::string_view(path) == "/proc/sys/kernel/random/boot_id";
  return real(is_boot_id ? disk_file("boot_id").c_str() : path, mode);
}

FILE* fopen(const char* path, const char* mode) { return fopen64(path, mode); }

}  // extern "C"
