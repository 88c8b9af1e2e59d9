// Lets a fuzzer turn LeakSanitizer off. The choice is made at run time, because the fuzzers share
// a program, and the others must still be checked for leaks.
#pragma once

namespace quorate::fuzz {

void turn_off_leak_check();

}  // namespace quorate::fuzz
