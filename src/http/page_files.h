// The files of the page: those in page/, and Chart.js. The build puts them into the program
// (quorate_embed in cmake/Quorate.cmake).
#pragma once

#include <string_view>

namespace quorate::redis {

// Empty if there is none of that name.
std::string_view page_file(std::string_view name);

}  // namespace quorate::redis
