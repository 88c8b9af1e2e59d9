// A HyperLogLog estimates how many distinct elements were added to it, in at most 12 KiB.
//
// A value is a string in Redis's own format, so that it can be copied from and to a Redis. After
// "HYLL", the encoding and three unused bytes comes the cached estimate, little-endian, whose
// highest bit says that it is out of date. Then come 16384 registers of 6 bits, in one of two
// encodings:
//   dense    one after the other, the lowest bits first
//   sparse   runs of equal registers: 00nnnnnn and 01nnnnnn nnnnnnnn are n + 1 zeros, 1vvvvvnn is
//            n + 1 times v + 1
//
// Each element belongs to one register, which holds the highest rank seen: one more than the number
// of trailing zero bits in the element's hash. Thread: any. Source: Redis 7.2 hyperloglog.c for the
// format; O. Ertl, "New cardinality estimation algorithms for HyperLogLog sketches" (2017), for the
// estimate.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace quorate::object::hyperloglog {

// A HyperLogLog without elements.
inline constexpr std::string_view kEmpty{"HYLL\1\0\0\0\0\0\0\0\0\0\0\x80\x7f\xff", 18};
inline constexpr size_t kRegisters = 16384;
using Registers = std::array<uint8_t, kRegisters>;

// Whether the string has the header of a HyperLogLog.
bool has_header(std::string_view value);

// REQUIRES, for all functions below: has_header(value) and, except here, is_intact(value).
bool is_intact(std::string_view value);
bool is_dense(std::string_view value);

// Returns the value with the elements added, or nothing if they change no register.
std::optional<std::string> with(std::string_view value, std::span<const std::string_view> elements);

// Raises each register to at least the value's, which gives the union of both.
void merge(Registers& registers, std::string_view value);
// `smaller` chooses the sparse encoding if the registers fit in it, and otherwise the dense one.
enum class Encoding : uint8_t { dense, smaller };
std::string encode(const Registers& registers, Encoding encoding);

uint64_t estimate(std::string_view value);
uint64_t estimate(const Registers& registers);

// Describes the runs of a sparse value for PFDEBUG DECODE.
std::string describe_runs(std::string_view value);

}  // namespace quorate::object::hyperloglog
