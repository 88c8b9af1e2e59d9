// A library for LD_PRELOAD that shifts a server's wall clock. QUORATE_CLOCK_SHIFT names a file
// whose eight bytes are the shift in seconds, which a test may overwrite while the server runs.
#include <cstdint>
#include <cstdlib>
#include <ctime>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

namespace {

const volatile int64_t* map_shift() {
  const char* const path = std::getenv("QUORATE_CLOCK_SHIFT");
  const int file = path == nullptr ? -1 : ::open(path, O_RDONLY | O_CLOEXEC);
  if (file < 0) std::abort();
  return static_cast<int64_t*>(::mmap(nullptr, sizeof(int64_t), PROT_READ, MAP_SHARED, file, 0));
}

}  // namespace

// jemalloc calls this while it starts, so it must not allocate, as dlsym() would.
extern "C" int clock_gettime(clockid_t clock, timespec* time) noexcept {
  static const volatile int64_t* const shift_s = map_shift();
  const auto result = static_cast<int>(::syscall(SYS_clock_gettime, clock, time));
  if (result == 0 && clock == CLOCK_REALTIME) time->tv_sec += *shift_s;
  return result;
}
