#include "simulator/mutated_run.h"

#include <cstdlib>
#include <gtest/gtest.h>
#include <unistd.h>
#include <utility>

namespace quorate::sim {
namespace {

constexpr const char* kMutantVariable = "QUORATE_MUTANT";

#ifdef QUORATE_MUTANTS
[[maybe_unused]] const bool kHasSelectedMutant = [] {
  const char* const number = std::getenv(kMutantVariable);
  if (number != nullptr) runtime::selected_mutant = static_cast<runtime::Mutant>(std::stoi(number));
  return number != nullptr;
}();
#endif

// A death test sees only the error stream.
void run_mutated(runtime::Mutant mutant, const std::string& filter) {
  ::setenv(kMutantVariable, std::to_string(std::to_underlying(mutant)).c_str(), 1);
  ::dup2(STDERR_FILENO, STDOUT_FILENO);
  const std::string option = "--gtest_filter=" + filter;
  ::execl("/proc/self/exe", "mutated", option.c_str(), "--gtest_fail_fast", nullptr);
}

}  // namespace

void expect_failure_with(runtime::Mutant mutant, const std::string& filter) {
  EXPECT_EXIT(run_mutated(mutant, filter), testing::ExitedWithCode(1), "FAILED TEST");
}

}  // namespace quorate::sim
