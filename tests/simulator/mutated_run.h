// expect_failure_with() shows that ordinary test cases catch a mutant (runtime/mutants.h). It runs
// them in a copy of this program, which takes the mutant's number from QUORATE_MUTANT.
#pragma once

#include <string>

#include "quorate/runtime/mutants.h"

namespace quorate::sim {

// `filter` selects the cases as --gtest_filter does. A crash does not count as a failure.
void expect_failure_with(runtime::Mutant mutant, const std::string& filter);

}  // namespace quorate::sim
