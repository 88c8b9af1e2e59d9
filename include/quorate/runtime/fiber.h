// A Fiber is a stackful coroutine: a function with its own C stack, which can be suspended at any
// call depth.
//
// Thread: all calls come from the same thread. resume() returns when the function suspends or
// finishes.
#pragma once

#include <boost/context/fiber.hpp>
#include <cstddef>
#include <functional>

namespace quorate::runtime {

class Fiber {
 public:
  Fiber(size_t stack_bytes, std::function<void()> work);
  // A suspended function is unwound by an exception, which it must not catch.
  ~Fiber();
  Fiber(const Fiber&) = delete;
  Fiber& operator=(const Fiber&) = delete;

  // Continues the function, or starts it if it has not started or has finished. Returns whether it
  // has finished.
  bool resume();
  // Suspends the function, so that resume() returns. REQUIRES: it is called from inside the fiber.
  void leave();

 private:
  // The description of a stack that the sanitizers need.
  struct Stack {
    const void* lowest = nullptr;
    size_t bytes = 0;
    void* thread = nullptr;  // ThreadSanitizer's fiber handle
  };
  struct Unwind {};
  static void switch_to(const Stack& to, void** fake_stack);
  static void switched(void* fake_stack, Stack* from);
  boost::context::fiber run(boost::context::fiber outside);

  std::function<void()> work_;
  Stack inner_, outer_;
  boost::context::fiber inside_, outside_;
  bool working_ = false;
  bool unwinding_ = false;
};

}  // namespace quorate::runtime
