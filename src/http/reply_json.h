// These convert replies and samples to JSON for the status page. Thread: any; they are pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "quorate/engine/sample_history.h"

namespace quorate::redis {

// Converts a RESP3 reply that this node or another member has written. Maps become objects, arrays
// and sets become arrays, integers become numbers, null stays null, and everything else becomes a
// string. Bytes above 127 are not escaped. The result for a malformed reply is "null".
std::string json_of_reply(std::string_view reply);
// Returns an array with an object for each sample, whose "time" is in Unix milliseconds.
std::string json_of_samples(const std::vector<NodeSample>& samples);

}  // namespace quorate::redis
