#include "fuzz/leak_check.h"

namespace {

bool leak_check_is_off = false;

}  // namespace

// NOLINTNEXTLINE(bugprone-reserved-identifier,readability-identifier-naming): LeakSanitizer's hook
extern "C" int __lsan_is_turned_off() { return leak_check_is_off ? 1 : 0; }

void quorate::fuzz::turn_off_leak_check() { leak_check_is_off = true; }
