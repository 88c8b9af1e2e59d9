#include "quorate/runtime/fiber.h"

#include <boost/context/protected_fixedsize_stack.hpp>
#include <utility>

#if defined(__has_feature)
#if __has_feature(address_sanitizer)
#define QUORATE_FIBER_ADDRESSES
#include <sanitizer/common_interface_defs.h>
#elif __has_feature(thread_sanitizer)
#define QUORATE_FIBER_THREADS
#include <sanitizer/tsan_interface.h>
#endif
#endif

namespace quorate::runtime {

Fiber::Fiber(size_t stack_bytes, std::function<void()> work) : work_(std::move(work)) {
  namespace context = boost::context;
  context::protected_fixedsize_stack allocator(stack_bytes);
  const context::stack_context stack = allocator.allocate();
  inner_ = {.lowest = static_cast<char*>(stack.sp) - stack.size, .bytes = stack.size};
#ifdef QUORATE_FIBER_THREADS
  inner_.thread = __tsan_create_fiber(0);
#endif
  // Boost enters the new stack here already. Outside of a switch, AddressSanitizer would put that
  // frame on this thread's fake stack, which may be gone when the fiber is destroyed.
  void* fake_stack = nullptr;
  switch_to(inner_, &fake_stack);
  inside_ = context::fiber(std::allocator_arg, context::preallocated(stack.sp, stack.size, stack),
                           allocator,
                           [this](context::fiber&& outside) { return run(std::move(outside)); });
  switched(fake_stack, &outer_);
  switch_to(outer_, &fake_stack);
  switched(fake_stack, nullptr);
}

Fiber::~Fiber() {
  unwinding_ = true;
  resume();
#ifdef QUORATE_FIBER_THREADS
  __tsan_destroy_fiber(inner_.thread);
#endif
}

boost::context::fiber Fiber::run(boost::context::fiber outside) {
  outside_ = std::move(outside);
  switched(nullptr, &outer_);
  try {
    while (!unwinding_) {
      work_();
      working_ = false;
      leave();
    }
  } catch (const Unwind&) {
    work_ = nullptr;
  }
  switch_to(outer_, nullptr);
  return std::move(outside_);
}

// ThreadSanitizer keeps a call stack per fiber, so a function must return on the fiber on which it
// was called. It is therefore notified of both switches here.
bool Fiber::resume() {
  working_ = true;
  void* fake_stack = nullptr;
  switch_to(inner_, &fake_stack);
#ifdef QUORATE_FIBER_THREADS
  outer_.thread = __tsan_get_current_fiber();
  __tsan_switch_to_fiber(inner_.thread, 0);
#endif
  inside_ = std::move(inside_).resume();
#ifdef QUORATE_FIBER_THREADS
  __tsan_switch_to_fiber(outer_.thread, 0);
#endif
  switched(fake_stack, nullptr);
  return !working_;
}

void Fiber::leave() {
  void* fake_stack = nullptr;
  switch_to(outer_, &fake_stack);
  outside_ = std::move(outside_).resume();
  switched(fake_stack, &outer_);
  if (unwinding_) throw Unwind{};
}

// `fake_stack` is null when the stack being left will not be resumed.
void Fiber::switch_to([[maybe_unused]] const Stack& to, [[maybe_unused]] void** fake_stack) {
#ifdef QUORATE_FIBER_ADDRESSES
  __sanitizer_start_switch_fiber(fake_stack, to.lowest, to.bytes);
#endif
}

void Fiber::switched([[maybe_unused]] void* fake_stack, [[maybe_unused]] Stack* from) {
#ifdef QUORATE_FIBER_ADDRESSES
  const void* lowest = nullptr;
  size_t bytes = 0;
  __sanitizer_finish_switch_fiber(fake_stack, &lowest, &bytes);
  if (from != nullptr) {
    from->lowest = lowest;
    from->bytes = bytes;
  }
#endif
}

}  // namespace quorate::runtime
