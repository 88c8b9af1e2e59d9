// These functions query and control this process and its threads, through the operating system.
//
// Thread: any. Units: bytes, seconds.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "quorate/runtime/clock.h"
#include "quorate/runtime/error.h"

namespace quorate::runtime {

struct ProcessCpu {
  double system_s = 0, user_s = 0;  // all threads
};

// Excludes file-backed pages, such as the row store's, because the kernel can reclaim them.
uint64_t resident_bytes();
ProcessCpu process_cpu();
int process_id();
uint64_t physical_memory();
// Raises the limit of open files as far as this process may, and returns it.
uint64_t raise_open_file_limit();
// Sends `state` to systemd, if it started this process and expects notifications (sd_notify(3)).
void notify_systemd(std::string_view state);
// Daemonizes: forks, and returns in the child, which has no terminal. The parent exits successfully
// when the child calls detach_from_parent(), or with the child's status if the child exits first.
// REQUIRES: the process has only one thread.
Status daemonize_process();
// Redirects the child's standard streams to /dev/null, and lets the waiting parent exit.
void detach_from_parent();
std::string executable_path();
std::string current_directory();
std::string host_name();
// Returns a word that changes with each boot of the machine. Where the kernel does not tell, it
// changes with each process.
std::string boot_id();
void name_this_thread(const std::string& name);
// Blocks SIGTERM and SIGINT in this thread, so that the thread with the main loop receives them.
void block_termination_signals();
enum class WakesUp : uint8_t {
  // The thread gets short time slices with low wake-up latency, so other work on its CPU does not
  // delay it. This needs Linux 6.12 or later, and otherwise has no effect.
  soon,
  // The thread does not preempt the running thread when it wakes (SCHED_BATCH), so it finds more
  // work to batch. This suits a thread that gets many messages from others on the same machine.
  late,
};
// Sets this thread's scheduling policy. Does nothing if the system forbids it.
void schedule_this_thread(WakesUp when);
// Lowers this thread's priority below the others. Does nothing if the system forbids it.
void lower_thread_priority();
// Yields the CPU to waiting threads. Background work calls this every few hundred microseconds.
// Otherwise a kernel with a 4 ms tick could let it delay a shard for that long, regardless of
// niceness.
void yield_cpu();
// Calls yield_cpu() periodically in a loop whose steps take a few microseconds each. Call
// piece_done() after each step.
class PeriodicYield {
 public:
  PeriodicYield();
  void piece_done() {
    if (++pieces_ % kPiecesPerCheck == 0) yield_if_due();
  }

 private:
  static constexpr unsigned kPiecesPerCheck = 16;
  void yield_if_due();

  unsigned pieces_ = 0;
  uint64_t since_us_ = 0;
};
// Sleeps. Never call this on a loop's thread.
void sleep_us(uint64_t us);

// Returns a clock that reads the system time on every call.
std::unique_ptr<Clock> make_system_clock();

}  // namespace quorate::runtime
