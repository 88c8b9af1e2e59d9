// The static files of the status page are the ones in page/ and Chart.js. The build embeds them in
// the binary (see quorate_embed in cmake/Quorate.cmake). Thread: any.
#pragma once

#include <string_view>

namespace quorate::redis {

// Returns the contents of the file with that name, or an empty view if there is none.
std::string_view page_file(std::string_view name);

}  // namespace quorate::redis
