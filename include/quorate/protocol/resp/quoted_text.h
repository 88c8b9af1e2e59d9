// Quotes a key or an argument for error messages, the log and MONITOR. Thread: any.
#pragma once

#include <string>
#include <string_view>

namespace quorate::redis {

// Returns `argument` in double quotes, with C escapes for the bytes that are not printable.
std::string quoted(std::string_view argument);

// Every text for the log that may contain a client's data passes through redacted(). That returns
// a placeholder instead while the process has `hide-user-data-from-log yes`.
std::string redacted(std::string_view text);
void hide_user_data_from_log(bool hides);

}  // namespace quorate::redis
