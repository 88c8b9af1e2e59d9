#include "quorate/runtime/process.h"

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
  uint64_t monotonic_us() const override { return clock_us(CLOCK_BOOTTIME); }
};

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

uint64_t resident_bytes() {
  uint64_t size = 0, resident = 0, shared = 0;
  if (!(std::ifstream("/proc/self/statm") >> size >> resident >> shared)) return 0;
  return (resident - shared) * static_cast<uint64_t>(sysconf(_SC_PAGESIZE));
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
