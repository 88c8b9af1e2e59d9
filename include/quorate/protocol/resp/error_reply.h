// Translates between errors and error replies. In a reply, the first word is the code. A few codes
// have no word of their own, and are known by their whole text.
//
// Thread: any; the functions are pure.
#pragma once

#include <string>
#include <string_view>

#include "quorate/runtime/error.h"

namespace quorate::redis {

using runtime::ErrorCode;

inline constexpr std::string_view kNoLibrary = "ERR Library not found";
inline constexpr std::string_view kFilterFull = "ERR non scaling filter is full";
inline constexpr std::string_view kLacksLinks =
    "-TRYAGAIN the command needs linked keys that it cannot lock here\r\n";

// Returns the word of the error's code and its message. An error whose code has no word begins its
// message with one, such as ERR.
std::string error_text(const runtime::Error& error);
// Returns that text as a RESP reply.
std::string error_reply(const runtime::Error& error);

// Returns the code of a text that error_text() or another server has written.
ErrorCode code_in_text(std::string_view text);
runtime::Error error_in_text(std::string_view text);
// Returns ErrorCode::other if the reply is no error.
inline ErrorCode code_in_reply(std::string_view reply) {
  return reply.starts_with('-') ? code_in_text(reply.substr(1)) : ErrorCode::other;
}

// Whether a request that has failed with this code has had no effect, and may succeed soon.
constexpr bool asks_for_retry(ErrorCode code) {
  return code >= ErrorCode::try_again && code <= ErrorCode::locked;
}
constexpr bool is_cluster_error(ErrorCode code) {
  return code >= ErrorCode::try_again && code <= ErrorCode::cluster_down;
}
// Whether the error holds whatever the keys contain.
constexpr bool is_refusal_code(ErrorCode code) {
  return code >= ErrorCode::try_again && code <= ErrorCode::exec_aborted;
}

}  // namespace quorate::redis
