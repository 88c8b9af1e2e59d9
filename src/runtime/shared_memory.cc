#include "quorate/runtime/shared_memory.h"

#include <cerrno>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <system_error>
#include <unistd.h>

namespace quorate::runtime {
namespace {

// Returns an errno value, or 0. A store to a page that was never allocated could raise SIGBUS.
int allocate_own_object(int descriptor, size_t bytes) {
  struct stat status{};
  if (fstat(descriptor, &status) != 0) return errno;
  if (status.st_uid != geteuid()) return EACCES;
  return posix_fallocate(descriptor, 0, static_cast<off_t>(bytes));
}

}  // namespace

Result<std::unique_ptr<SharedMemory>> SharedMemory::open(std::string name, size_t bytes) {
  name.insert(0, "/");
  const int descriptor = shm_open(name.c_str(), O_RDWR | O_CREAT, S_IRUSR | S_IWUSR);
  int error = descriptor < 0 ? errno : allocate_own_object(descriptor, bytes);
  void* address = MAP_FAILED;
  if (error == 0) {
    address = mmap(nullptr, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, descriptor, 0);
    if (address == MAP_FAILED) error = errno;
  }
  if (descriptor >= 0) close(descriptor);
  if (error != 0) {
    return std::unexpected(
        Error{error, "/dev/shm" + name + ": " + std::generic_category().message(error)});
  }
  return std::unique_ptr<SharedMemory>(
      new SharedMemory(std::move(name), {static_cast<std::byte*>(address), bytes}));
}

SharedMemory::~SharedMemory() { munmap(mapping_.data(), mapping_.size()); }

void SharedMemory::remove() const { shm_unlink(name_.c_str()); }

}  // namespace quorate::runtime
