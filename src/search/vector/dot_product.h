// The dot product of quantized vectors, with a kernel for each instruction set.
//
// REQUIRES, of every kernel: no component is -128, and `size` is a multiple of kKernelWidth and at
// most 131,072. Thread: any.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

namespace quorate::redis::search {

inline constexpr size_t kKernelWidth = 64;

struct DotKernel {
  std::string_view name;
  int32_t (*run)(const int8_t* left, const int8_t* right, size_t size);
};

// Returns the kernels that this processor can run, the fastest first.
std::vector<DotKernel> dot_kernels();
// The kernel for binary vectors, whose bytes may have any value. It returns the negated Hamming
// distance, which differs from half the dot product by a constant.
int32_t dot_of_bits(const int8_t* left, const int8_t* right, size_t size);

}  // namespace quorate::redis::search
