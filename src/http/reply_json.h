// A command's reply as JSON, for the page. Thread: pure functions.
#pragma once

#include <string>
#include <string_view>

namespace quorate::redis {

// Of a reply in RESP3 that this node or another member has written: maps become objects, integers
// numbers, what cannot be read null, and all else strings. Bytes above 127 stay as they are.
std::string json_of_reply(std::string_view reply);

}  // namespace quorate::redis
