// Builds the command that undoes a pop whose client will never get the reply. Thread: any.
#pragma once

#include <string_view>
#include <vector>

#include "quorate/engine/request.h"

namespace quorate::redis {

// Returns the LPUSH, RPUSH or ZADD that undoes the pop, as views into `pop` and `reply`. It is
// empty if nothing was lost, as after BLMOVE and XREADGROUP. REQUIRES: `pop` is a SingleKeyPop.
std::vector<std::string_view> put_back_arguments(const Request& pop, std::string_view reply);

}  // namespace quorate::redis
