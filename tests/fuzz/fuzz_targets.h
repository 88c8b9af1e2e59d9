// The table of all fuzzers, with which one program runs the corpus of any of them.
//
// Each tests/fuzz/NAME_fuzzer.cc defines NAME_fuzzer::test_one_input(), which has the contract of
// LLVMFuzzerTestOneInput(). CMake generates the table from the names of those files.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace quorate::fuzz {

using FuzzTarget = int (*)(const uint8_t* data, size_t size);

// Returns null for an unknown name.
FuzzTarget find_fuzz_target(std::string_view name);

}  // namespace quorate::fuzz
