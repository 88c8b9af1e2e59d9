// These functions split and quote configuration lines with the syntax of redis.conf.
//
// Words are separated by white space. Double quotes support \n \r \t \b \a and \xHH, and any other
// escaped byte stands for itself. Single quotes support only \'. A closing quote must end its word.
//
// Thread: pure functions. Source: Redis 7.2, sdssplitargs (sds.c).
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace quorate::server {

// Returns nullopt if a quote is not closed, or is closed in the middle of a word.
[[nodiscard]] std::optional<std::vector<std::string>> split_line(std::string_view line);

// Returns the word in double quotes, escaped so that split_line() restores it.
[[nodiscard]] std::string quoted_word(std::string_view word);

[[nodiscard]] std::string_view trimmed(std::string_view line);

}  // namespace quorate::server
