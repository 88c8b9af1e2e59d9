#include "quorate/runtime/process.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstddef>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <fcntl.h>
#include <filesystem>
#include <fstream>
#include <new>
#include <optional>
#include <pthread.h>
#include <random>
#include <sched.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <thread>
#include <unistd.h>
#include <utility>

// These are jemalloc's, and are absent where a sanitizer brings its own allocator.
extern "C" __attribute__((weak)) int mallctl(const char* name, void* old, size_t* old_bytes,
                                             void* fresh, size_t fresh_bytes);
extern "C" __attribute__((weak)) void* mallocx(size_t bytes, int flags);
extern "C" __attribute__((weak)) void malloc_stats_print(void (*write)(void* to, const char* text),
                                                         void* to, const char* options);

namespace quorate::runtime {
namespace {

constexpr int kBackgroundNiceness = 10;

// A copy of struct sched_attr from linux/sched/types.h, which conflicts with glibc's sched.h.
struct SchedulingAttributes {
  uint32_t size = 48;
  uint32_t policy = 0;
  uint64_t flags = 0;
  int32_t nice = 0;
  uint32_t priority = 0;
  uint64_t runtime_ns = 0, deadline_ns = 0, period_ns = 0;
};

int parent_pipe = -1;  // the pipe to the parent that waits in daemonize_process()

uint64_t clock_us(clockid_t id) {
  timespec now{};
  clock_gettime(id, &now);
  return static_cast<uint64_t>(now.tv_sec) * 1'000'000 + static_cast<uint64_t>(now.tv_nsec) / 1000;
}

class SystemClock final : public Clock {
 public:
  uint64_t wall_ms() const override { return clock_us(CLOCK_REALTIME) / 1000; }
  uint64_t monotonic_us() const override { return clock_us(CLOCK_MONOTONIC); }
};

uint64_t resident_bytes() {
  // Exclude file-backed pages, such as the row store's, because the kernel can reclaim them.
  uint64_t size = 0, resident = 0, shared = 0;
  if (!(std::ifstream("/proc/self/statm") >> size >> resident >> shared)) return 0;
  return (resident - shared) * static_cast<uint64_t>(sysconf(_SC_PAGESIZE));
}

uint64_t allocator_statistic(const char* name) {
  size_t value = 0;
  size_t bytes = sizeof value;
  return mallctl(name, &value, &bytes, nullptr, 0) == 0 ? value : 0;
}

// Creates an arena, and returns MALLOCX_ARENA(arena) | MALLOCX_TCACHE_NONE.
std::optional<int> flags_of_new_arena() {
  constexpr unsigned kArenaShift = 20, kWithoutThreadCache = 1u << 8;
  if (mallctl == nullptr || mallocx == nullptr) return std::nullopt;
  unsigned arena = 0;
  size_t bytes = sizeof arena;
  if (mallctl("arenas.create", &arena, &bytes, nullptr, 0) != 0) return std::nullopt;
  return static_cast<int>((arena + 1) << kArenaShift | kWithoutThreadCache);
}

double seconds(const timeval& time) {
  return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_usec) / 1e6;
}

// On Linux this sets the niceness of the calling thread, not of the whole process.
void set_niceness(int niceness) { setpriority(PRIO_PROCESS, 0, niceness); }

// EEVDF treats a normal thread's runtime as its requested time slice, and favours short slices on
// wake-up. A SCHED_BATCH thread never preempts another when it wakes (sched_setattr(2), sched(7),
// kernel/sched/fair.c).
void set_scheduling(WakesUp when) {
  constexpr uint64_t kShortSliceNs = 200'000;
  SchedulingAttributes attributes;
  if (syscall(SYS_sched_getattr, 0, &attributes, sizeof attributes, 0) != 0) return;
  attributes.policy = when == WakesUp::soon ? SCHED_OTHER : SCHED_BATCH;
  attributes.runtime_ns = when == WakesUp::soon ? kShortSliceNs : 0;  // 0 selects the default
  syscall(SYS_sched_setattr, 0, &attributes, 0);
}

// A service's seccomp filter may kill a process that changes its priority, as the filter of
// Debian's redis-server.service does. So a child process tries it first.
bool may_prioritise() {
  static const bool may = [] {
    if (prctl(PR_GET_SECCOMP) == 0) return true;  // no filter
    const pid_t child = fork();
    if (child == 0) {
      prctl(PR_SET_DUMPABLE, 0);  // no core file
      set_niceness(kBackgroundNiceness);
      set_scheduling(WakesUp::late);
      _exit(EXIT_SUCCESS);
    }
    int status = 0;
    return waitpid(child, &status, 0) == child && WIFEXITED(status);
  }();
  return may;
}

}  // namespace

ProcessMemory process_memory() {
  ProcessMemory memory;
  memory.resident = resident_bytes();
  memory.allocated = memory.active = memory.mapped = memory.resident;
  if (mallctl != nullptr) {
    uint64_t epoch = 1;  // writing it refreshes jemalloc's statistics
    mallctl("epoch", nullptr, nullptr, &epoch, sizeof epoch);
    memory.allocated = allocator_statistic("stats.allocated");
    memory.active = allocator_statistic("stats.active");
    memory.mapped = allocator_statistic("stats.resident");
  }
  return memory;
}

std::string allocator_report() {
  std::string report;
  if (malloc_stats_print == nullptr) return report;
  const auto append = [](void* to, const char* text) { *static_cast<std::string*>(to) += text; };
  malloc_stats_print(append, &report, "");
  return report;
}

void release_free_memory() {
  // MALLCTL_ARENAS_ALL is 4096 in every jemalloc from 5.0 on.
  if (mallctl != nullptr) mallctl("arena.4096.purge", nullptr, nullptr, nullptr, 0);
}

void keep_freed_pages_for(int64_t duration_ms) {
  if (mallctl == nullptr) return;
  ssize_t wanted = duration_ms;
  ssize_t before = wanted;
  size_t bytes = sizeof before;
  mallctl("arenas.dirty_decay_ms", &before, &bytes, &wanted, sizeof wanted);  // for new arenas
  if (before == wanted) return;
  unsigned arenas = 0;
  bytes = sizeof arenas;
  mallctl("arenas.narenas", &arenas, &bytes, nullptr, 0);
  for (unsigned arena = 0; arena < arenas; ++arena) {
    const std::string name = "arena." + std::to_string(arena) + ".dirty_decay_ms";
    mallctl(name.c_str(), nullptr, nullptr, &wanted, sizeof wanted);
  }
}

void* allocate_long_lived(size_t bytes) {
  static const std::optional<int> flags = flags_of_new_arena();
  void* const memory = flags ? mallocx(bytes, *flags) : nullptr;
  return memory != nullptr ? memory : ::operator new(bytes);
}

ProcessCpu process_cpu() {
  rusage usage{};
  getrusage(RUSAGE_SELF, &usage);
  return {seconds(usage.ru_stime), seconds(usage.ru_utime)};
}

int process_id() { return getpid(); }

uint64_t raise_open_file_limit() {
  rlimit limit{};
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0) return UINT64_MAX;
  const rlim_t before = std::exchange(limit.rlim_cur, limit.rlim_max);
  return setrlimit(RLIMIT_NOFILE, &limit) == 0 ? limit.rlim_cur : before;
}

uint64_t physical_memory() {
  return static_cast<uint64_t>(sysconf(_SC_PHYS_PAGES)) *
         static_cast<uint64_t>(sysconf(_SC_PAGESIZE));
}

void notify_systemd(std::string_view state) {
  const char* const given = std::getenv("NOTIFY_SOCKET");
  const std::string_view path = given == nullptr ? "" : given;
  sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
  if (path.empty() || path.size() >= sizeof address.sun_path) return;
  path.copy(address.sun_path, path.size());
  if (path[0] == '@') address.sun_path[0] = '\0';  // an abstract socket
  const int socket = ::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  const auto bytes = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + path.size());
  sendto(socket, state.data(), state.size(), MSG_NOSIGNAL,
         reinterpret_cast<const sockaddr*>(&address), bytes);
  close(socket);
}

Status daemonize_process() {
  std::array<int, 2> ends{};
  if (pipe2(ends.data(), O_CLOEXEC) != 0) return fail_errno(errno, "cannot make a pipe");
  const pid_t child = fork();
  if (child < 0) return fail_errno(errno, "cannot fork");
  close(ends[child == 0 ? 0 : 1]);
  if (child == 0) {
    setsid();
    parent_pipe = ends[1];
    return {};
  }
  char ready = 0;
  if (read(ends[0], &ready, 1) == 1) _exit(EXIT_SUCCESS);
  int status = 0;
  waitpid(child, &status, 0);
  _exit(WIFEXITED(status) ? WEXITSTATUS(status) : EXIT_FAILURE);
}

void detach_from_parent() {
  const int nowhere = open("/dev/null", O_RDWR | O_CLOEXEC);
  for (const int stream : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) dup2(nowhere, stream);
  if (nowhere > STDERR_FILENO) close(nowhere);
  [[maybe_unused]] const ssize_t sent = write(parent_pipe, "+", 1);
  close(std::exchange(parent_pipe, -1));
}

std::string executable_path() {
  std::error_code ignored;
  return std::filesystem::read_symlink("/proc/self/exe", ignored).string();
}

std::string current_directory() {
  std::error_code ignored;
  return std::filesystem::current_path(ignored).string();
}

std::string host_name() {
  std::array<char, 256> name{};
  return gethostname(name.data(), name.size() - 1) == 0 ? name.data() : "";
}

std::string boot_id() {
  std::string id;
  std::ifstream("/proc/sys/kernel/random/boot_id") >> id;
  return id.empty() ? std::to_string(std::random_device()()) : id;
}

void name_this_thread(const std::string& name) {
  pthread_setname_np(pthread_self(), name.substr(0, 15).c_str());
}

void block_termination_signals() {
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, SIGTERM);
  sigaddset(&signals, SIGINT);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
}

void schedule_this_thread(WakesUp when) {
  if (may_prioritise()) set_scheduling(when);
}

void lower_thread_priority() {
  if (may_prioritise()) set_niceness(kBackgroundNiceness);
}

void yield_cpu() { sched_yield(); }

PeriodicYield::PeriodicYield() : since_us_(SystemClock().monotonic_us()) {}

void PeriodicYield::yield_if_due() {
  constexpr uint64_t kYieldIntervalUs = 200;
  const SystemClock clock;
  if (clock.monotonic_us() - since_us_ < kYieldIntervalUs) return;
  yield_cpu();
  since_us_ = clock.monotonic_us();
}

void sleep_us(uint64_t us) { std::this_thread::sleep_for(std::chrono::microseconds(us)); }

std::unique_ptr<Clock> make_system_clock() { return std::make_unique<SystemClock>(); }

}  // namespace quorate::runtime
