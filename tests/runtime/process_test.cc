#include "quorate/runtime/process.h"

#include <array>
#include <cstddef>
#include <gtest/gtest.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <memory>
#include <sched.h>
#include <string>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <thread>

#include "quorate/runtime/allocator.h"

namespace quorate::runtime {
namespace {

TEST(Process, SchedulesAThreadAsItAsksFor) {
  const int inherited = sched_getscheduler(0);
  std::thread([] {
    schedule_this_thread(WakesUp::late);
    EXPECT_EQ(sched_getscheduler(0), SCHED_BATCH);
    schedule_this_thread(WakesUp::soon);
    EXPECT_EQ(sched_getscheduler(0), SCHED_OTHER);
  }).join();
  EXPECT_EQ(sched_getscheduler(0), inherited);
}

// As Debian's redis-server.service does.
bool forbid_priorities() {
  constexpr auto kLoad = static_cast<uint16_t>(BPF_LD | BPF_W | BPF_ABS);
  constexpr auto kEquals = static_cast<uint16_t>(BPF_JMP | BPF_JEQ | BPF_K);
  constexpr auto kReturn = static_cast<uint16_t>(BPF_RET | BPF_K);
  std::array<sock_filter, 5> filter{{{kLoad, 0, 0, offsetof(seccomp_data, nr)},
                                     {kEquals, 1, 0, SYS_setpriority},
                                     {kEquals, 0, 1, SYS_sched_setattr},
                                     {kReturn, 0, 0, SECCOMP_RET_KILL_PROCESS},
                                     {kReturn, 0, 0, SECCOMP_RET_ALLOW}}};
  const sock_fprog program{filter.size(), filter.data()};
  return prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 &&
         prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) == 0;
}

TEST(ProcessDeathTest, AFilterThatKillsForPrioritiesDoesNotMeetTheServer) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");  // in a process that has asked for none yet
  const auto ask = [] {
    if (!forbid_priorities()) _exit(2);
    lower_thread_priority();
    schedule_this_thread(WakesUp::soon);
    _exit(0);
  };
  EXPECT_EXIT(ask(), testing::ExitedWithCode(0), "");
}

TEST(Process, TheAllocatorReportsWhatItHolds) {
  const auto block = std::make_unique<std::string>(64 << 20, 'x');
  const AllocatorMemory memory = allocator_memory();
  EXPECT_GE(memory.allocated, block->size());
  EXPECT_LE(memory.allocated, memory.active);
  EXPECT_LE(memory.active, memory.resident);
  const std::string report = allocator_report();
  EXPECT_TRUE(report.empty() || report.find("jemalloc") != std::string::npos) << report;
}

}  // namespace
}  // namespace quorate::runtime
