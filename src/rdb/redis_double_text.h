// Formats a double with exactly the digits that Redis prints. Redis uses Grisu2, whose result
// always reads back as the same number, but is longer than the shortest for about one in 2,000.
//
// Thread: any. Source: Loitsch, "Printing Floating-Point Numbers Quickly and Accurately with
// Integers" (PLDI 2010).
#pragma once

#include <string>

namespace quorate::redis {

// Where Redis uses an exponent, the result is that of object::format_double().
std::string redis_double_text(double value);

}  // namespace quorate::redis
