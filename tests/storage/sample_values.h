// Values as caches have them, from a seed: alike in their form, different in what they say.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "quorate/runtime/random.h"

namespace quorate::storage {

inline std::string random_text(runtime::Random& random, size_t bytes,
                               std::string_view letters = "0123456789abcdef") {
  std::string text;
  while (text.size() < bytes) text += letters[random.below(letters.size())];
  return text;
}

inline std::string sample_session(runtime::Random& random) {
  return R"({"cookie":{"originalMaxAge":86400000,"secure":true,"httpOnly":true,"path":"/",)"
         R"("sameSite":"lax"},"passport":{"user":")" +
         random_text(random, 24) + R"("},"flash":{},"language":"en-GB","visits":)" +
         std::to_string(random.below(500)) + R"(,"returnTo":"/account/settings/privacy"})";
}

inline std::string sample_page(runtime::Random& random) {
  return "<!doctype html><html><head><meta charset=utf-8><title>Item " + random_text(random, 8) +
         "</title></head><body><nav class=top>Home | Shop | Help</nav><p>In stock: " +
         std::to_string(random.below(500)) + "</p><footer>All prices with tax</footer></body>";
}

inline std::string sample_noise(runtime::Random& random) {
  std::string bytes;
  while (bytes.size() < 200) bytes += static_cast<char>(random.next());
  return bytes;
}

}  // namespace quorate::storage
