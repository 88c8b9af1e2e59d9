// Reading replies that this program has written: where one ends, and what simple ones say.
//
// Thread: values.
#pragma once

#include <charconv>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace quorate::redis {

// Size of the first reply in `bytes`; 0 if it is not complete. One whose arrays lie too deep within
// each other to be a reply is all that is there.
size_t reply_bytes(std::string_view bytes, unsigned depth = 0);

inline bool is_error(std::string_view reply) { return reply.starts_with('-'); }
// REQUIRES: is_error().
inline std::string_view reason_of(std::string_view reply) {
  return reply.substr(1, reply.find('\r') - 1);
}

// Takes replies of a few forms from the front of some bytes. The first that is another one fails it
// for good.
class ReplyReader {
 public:
  explicit ReplyReader(std::string_view bytes) : rest_(bytes) {}

  bool ok() const { return ok_; }
  bool finished() const { return ok_ && rest_.empty(); }
  std::string_view rest() const { return rest_; }

  // A number from 0 on, as ReplyWriter writes it behind `type`.
  uint64_t number(char type) {
    const size_t end = rest_.find("\r\n");
    if (end == std::string_view::npos || rest_[0] != type) return reject();
    uint64_t value = 0;
    const char* const begin = rest_.data() + 1;
    const char* const last = rest_.data() + end;
    const auto [at, error] = std::from_chars(begin, last, value);
    const bool padded = *begin == '0' && last - begin > 1;
    if (error != std::errc() || at != last || begin == last || padded || value > INT64_MAX) {
      return reject();
    }
    rest_.remove_prefix(end + 2);
    return value;
  }

  std::string_view bulk() {
    const uint64_t size = number('$');
    if (!ok_ || size > rest_.size() || rest_.substr(size).substr(0, 2) != "\r\n") {
      reject();
      return {};
    }
    const std::string_view bytes = rest_.substr(0, size);
    rest_.remove_prefix(size + 2);
    return bytes;
  }

  uint64_t reject() {
    ok_ = false;
    rest_ = {};
    return 0;
  }

 private:
  std::string_view rest_;
  bool ok_ = true;
};

}  // namespace quorate::redis
