// HyperLogLog: about how many different elements were added, in at most 12 KiB.
//
// A value is a string in Redis's own format, so that it can be copied from and to a Redis. Behind
// "HYLL", the encoding and three unused bytes stands the last estimate, little-endian, whose
// highest bit says that it is out of date. Then come 16384 registers of 6 bits, in one of two
// encodings:
//   dense    one after the other, the lowest bits first
//   sparse   runs of equal registers: 00nnnnnn and 01nnnnnn nnnnnnnn are n + 1 zeros, 1vvvvvnn is
//            n + 1 times v + 1
//
// Each element belongs to one register, which holds the highest rank met: one more than the zeros
// at the end of the element's hash. Thread: any. Source: Redis 7.2 hyperloglog.c for the format;
// O. Ertl, "New cardinality estimation algorithms for HyperLogLog sketches" (2017), for the
// estimate.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace quorate::redis::hyperloglog {

// Of no elements.
inline constexpr std::string_view kEmpty{"HYLL\1\0\0\0\0\0\0\0\0\0\0\x80\x7f\xff", 18};
inline constexpr size_t kRegisters = 16384;
using Registers = std::array<uint8_t, kRegisters>;

// Whether a string is a value at all.
bool has_header(std::string_view value);

// All others REQUIRE a value with has_header(), and but for is_intact() one that is.
bool is_intact(std::string_view value);
bool is_dense(std::string_view value);

// The value with these elements, too. Nothing if they change nothing.
std::optional<std::string> with(std::string_view value, std::span<const std::string_view> elements);

// Raises each register to the value's, so that they stand for the elements of both.
void merge(Registers& registers, std::string_view value);
// Dense, or sparse if that is possible and small.
enum class Encoding : uint8_t { dense, smaller };
std::string encode(const Registers& registers, Encoding encoding);

uint64_t estimate(std::string_view value);
uint64_t estimate(const Registers& registers);

// The runs of a sparse value, as PFDEBUG DECODE shows them.
std::string describe_runs(std::string_view value);

}  // namespace quorate::redis::hyperloglog
