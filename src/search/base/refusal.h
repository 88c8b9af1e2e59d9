// A Refusal ends a search command that cannot go on, from any depth of a parser or an evaluation.
// what() is the error reply. As in RediSearch, most of these texts have no error code.
#pragma once

#include <stdexcept>
#include <string>
#include <string_view>

namespace quorate::redis::search {

class Refusal : public std::runtime_error {
 public:
  using std::runtime_error::runtime_error;
};

// Returns the beginning of a user's text, for an error reply.
inline std::string excerpt(std::string_view text) {
  constexpr size_t kBytesMax = 100;
  return std::string(text.substr(0, kBytesMax));
}

[[noreturn]] inline void refuse_unsupported(std::string_view feature) {
  throw Refusal("ERR " + excerpt(feature) + " is not supported by Quorate");
}

}  // namespace quorate::redis::search
