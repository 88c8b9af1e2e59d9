#include "search/vector/dot_product.h"

#include <array>
#include <bit>
#include <cstring>
#include <numeric>

#if defined(__x86_64__)
#include <immintrin.h>
#elif defined(__aarch64__)
#include <arm_neon.h>
#endif

namespace quorate::redis::search {
namespace {

int32_t dot_portable(const int8_t* left, const int8_t* right, size_t size) {
  return std::inner_product(left, left + size, right, int32_t{0});
}

#if defined(__x86_64__)

// x86 multiplies unsigned bytes by signed ones, so these kernels move the signs of `left` to
// `right`. The sum of two products is at most 2 * 127 * 127, which fits into 16 bits.
[[gnu::target("avx2")]] int32_t dot_avx2(const int8_t* left, const int8_t* right, size_t size) {
  __m256i sums = _mm256_setzero_si256();
  for (size_t i = 0; i < size; i += sizeof sums) {
    const __m256i one = _mm256_loadu_si256(reinterpret_cast<const __m256i*>(left + i));
    const __m256i other = _mm256_loadu_si256(reinterpret_cast<const __m256i*>(right + i));
    const __m256i pairs = _mm256_maddubs_epi16(_mm256_abs_epi8(one), _mm256_sign_epi8(other, one));
    sums = _mm256_add_epi32(sums, _mm256_madd_epi16(pairs, _mm256_set1_epi16(1)));
  }
  std::array<int32_t, 8> lanes{};
  _mm256_storeu_si256(reinterpret_cast<__m256i*>(lanes.data()), sums);
  return std::accumulate(lanes.begin(), lanes.end(), 0);
}

[[gnu::target("avx512bw")]] int32_t dot_avx512(const int8_t* left, const int8_t* right,
                                               size_t size) {
  const __m512i zero = _mm512_setzero_si512();
  __m512i sums = zero;
  for (size_t i = 0; i < size; i += sizeof sums) {
    const __m512i one = _mm512_loadu_si512(left + i), other = _mm512_loadu_si512(right + i);
    const __mmask64 negative = _mm512_movepi8_mask(one);
    const __m512i pairs = _mm512_maddubs_epi16(_mm512_mask_sub_epi8(one, negative, zero, one),
                                               _mm512_mask_sub_epi8(other, negative, zero, other));
    sums = _mm512_add_epi32(sums, _mm512_madd_epi16(pairs, _mm512_set1_epi16(1)));
  }
  std::array<int32_t, 16> lanes{};
  _mm512_storeu_si512(lanes.data(), sums);
  return std::accumulate(lanes.begin(), lanes.end(), 0);
}

#elif defined(__aarch64__)

int32_t dot_neon(const int8_t* left, const int8_t* right, size_t size) {
  int32x4_t sums = vdupq_n_s32(0);
  for (size_t i = 0; i < size; i += sizeof sums) {
    const int8x16_t one = vld1q_s8(left + i), other = vld1q_s8(right + i);
    const int16x8_t low = vmull_s8(vget_low_s8(one), vget_low_s8(other));
    sums = vpadalq_s16(sums, vmlal_high_s8(low, one, other));
  }
  return vaddvq_s32(sums);
}

#endif

}  // namespace

int32_t dot_of_bits(const int8_t* left, const int8_t* right, size_t size) {
  int32_t differences = 0;
  for (size_t i = 0; i < size; i += sizeof(uint64_t)) {
    uint64_t one = 0, other = 0;
    std::memcpy(&one, left + i, sizeof one);
    std::memcpy(&other, right + i, sizeof other);
    differences += std::popcount(one ^ other);
  }
  return -differences;
}

std::vector<DotKernel> dot_kernels() {
  std::vector<DotKernel> kernels;
#if defined(__x86_64__)
  if (__builtin_cpu_supports("avx512bw")) kernels.push_back({"avx512", dot_avx512});
  if (__builtin_cpu_supports("avx2")) kernels.push_back({"avx2", dot_avx2});
#elif defined(__aarch64__)
  kernels.push_back({"neon", dot_neon});
#endif
  kernels.push_back({"portable", dot_portable});
  return kernels;
}

}  // namespace quorate::redis::search
