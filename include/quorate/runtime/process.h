// What the operating system and the allocator know of this process.
//
// Thread: any. Units: bytes, seconds.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "quorate/runtime/clock.h"
#include "quorate/runtime/error.h"

namespace quorate::runtime {

// With another allocator than jemalloc all four are the same.
struct ProcessMemory {
  uint64_t allocated = 0;  // by the program
  uint64_t active = 0;     // pages with something allocated in them
  uint64_t mapped = 0;     // pages that the allocator holds of the system
  uint64_t resident = 0;   // of the whole process
};

struct ProcessCpu {
  double system_s = 0, user_s = 0;  // all threads
};

ProcessMemory process_memory();
// jemalloc's own report, for people; empty with another allocator.
std::string allocator_report();
// Gives free pages back to the system. Takes as long as there are many.
void release_free_memory();
// Sets how long jemalloc keeps freed pages for reuse. Other allocators ignore it.
void keep_freed_pages_for(int64_t duration_ms);
ProcessCpu process_cpu();
int process_id();
uint64_t physical_memory();
// Raises the limit of open files as far as this process may, and returns it.
uint64_t allow_open_files();
// Tells systemd, if it started this process and waits for that (sd_notify(3)).
void tell_supervisor(std::string_view state);
// Goes on in a child without a terminal. The process that was called waits until the child leaves
// it or ends, and ends as it does. REQUIRES: there is one thread.
Status go_behind();
// The child's output goes nowhere from now on, and its caller has its prompt back.
void leave_caller();
std::string executable_path();
std::string current_directory();
std::string host_name();
unsigned core_count();
void name_this_thread(const std::string& name);
// SIGTERM and SIGINT are for the thread that runs the main loop: this one does not want them.
void hold_off_end_signals();
enum class WakesUp : uint8_t {
  // Soon, for a short while, rather than late for long (Linux 6.12 and later; else as any thread):
  // what this thread waits for is not kept waiting by other work on its processor.
  soon,
  // When the thread that has its processor has come to an end: by then there is more to do at once.
  // For a
  // thread that hears much from others on the same machine.
  late,
};
// How the scheduler is to treat this thread. Where the system forbids it, nothing changes.
void schedule_this_thread(WakesUp when);
// The same: after all others.
void work_in_background();
// Lets the threads that wait for this thread's processor run first. Background work calls it every
// few hundred microseconds: a kernel with a 4 ms tick would otherwise let it keep the processor
// from a shard for that long, niceness or not.
void give_way();
// Does that for work in pieces of some microseconds each, of which one thread does one after
// another.
class GivesWay {
 public:
  GivesWay();
  void piece_done() {
    if (++pieces_ % kPiecesPerLook == 0) look();
  }

 private:
  static constexpr unsigned kPiecesPerLook = 16;
  void look();

  unsigned pieces_ = 0;
  uint64_t since_us_ = 0;
};
// Never on a loop's thread.
void pause_this_thread(uint64_t us);

// The system's clock, read anew at each call.
std::unique_ptr<Clock> make_system_clock();

}  // namespace quorate::runtime
