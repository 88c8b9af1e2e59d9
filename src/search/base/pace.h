// Pace divides long work into slices. A loop calls step() for each unit of work, and from time to
// time step() calls a function that may suspend the fiber or throw a Refusal for a timeout.
//
// One step takes roughly 10 to 100 ns. Thread: the caller's.
#pragma once

#include <cstddef>
#include <functional>
#include <utility>

namespace quorate::redis::search {

class Pace {
 public:
  explicit Pace(std::function<void()> check = [] {}) : check_(std::move(check)) {}

  void step(size_t steps = 1) {
    steps_ += steps;
    if (steps_ < kStepsPerCheck) [[likely]]
      return;
    check();
  }
  void check() {
    steps_ = 0;
    check_();
  }
  void step_bytes(size_t bytes) { step(1 + bytes / kBytesPerStep); }

 private:
  static constexpr size_t kStepsPerCheck = 2048, kBytesPerStep = 32;

  std::function<void()> check_;
  size_t steps_ = 0;
};

}  // namespace quorate::redis::search
