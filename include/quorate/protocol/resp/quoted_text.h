// Quotes a key or an argument for error messages, the log and MONITOR. Thread: any.
#pragma once

#include <string>
#include <string_view>

namespace quorate::redis {

// Returns `argument` in double quotes, with C escapes for the bytes that are not printable.
std::string quoted(std::string_view argument);

}  // namespace quorate::redis
