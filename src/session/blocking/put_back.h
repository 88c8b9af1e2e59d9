// Builds the command that undoes a pop whose client will never get the reply. Thread: any.
#pragma once

#include <string_view>
#include <vector>

#include "quorate/engine/request.h"

namespace quorate::redis {

// Returns arguments that point into the request and its reply. There are none if the elements are
// still stored, as after BLMOVE and XREADGROUP. REQUIRES: the request is a SingleKeyPop.
std::vector<std::string_view> put_back_arguments(const Request& pop, std::string_view reply);

}  // namespace quorate::redis
