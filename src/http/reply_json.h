// This converts a command's reply to JSON for the status page. Thread: any; the function is pure.
#pragma once

#include <string>
#include <string_view>

namespace quorate::redis {

// Converts a RESP3 reply that this node or another member has written. Maps become objects, arrays
// and sets become arrays, integers become numbers, null stays null, and everything else becomes a
// string. Bytes above 127 are not escaped. The result for a malformed reply is "null".
std::string json_of_reply(std::string_view reply);

}  // namespace quorate::redis
