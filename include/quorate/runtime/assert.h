// QUORATE_ASSERT(condition) checks a precondition or an invariant in every build, including release
// builds. If the condition is false, it logs the file, the line and the condition, and aborts the
// process: a node whose state is inconsistent must stop before it acknowledges or replicates
// anything. A check that passes costs the condition and one predicted branch.
//
// Assert only what a bug in this process alone can make false. Input from clients, peers or the
// disk is validated instead, and rejected with an error. The condition must have no side effects.
// Use plain assert() for checks that are too expensive for release builds. Thread: any.
#pragma once

namespace quorate::runtime {

// Logs the failed assertion and aborts. Only QUORATE_ASSERT calls it.
[[noreturn, gnu::cold]] void assertion_failed(const char* file, int line,
                                              const char* condition) noexcept;

}  // namespace quorate::runtime

// The macro is variadic so that the condition may contain commas in braces or template arguments.
#define QUORATE_ASSERT(...)                            \
  (__builtin_expect(static_cast<bool>(__VA_ARGS__), 1) \
       ? static_cast<void>(0)                          \
       : ::quorate::runtime::assertion_failed(__FILE__, __LINE__, #__VA_ARGS__))
