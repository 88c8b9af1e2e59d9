// Stemmer reduces a word to its stem with the Snowball algorithm of a language (libstemmer).
// Thread: one at a time.
#pragma once

#include <memory>
#include <string>
#include <string_view>

struct sb_stemmer;

namespace quorate::redis::search {

class Stemmer {
 public:
  // `language` is an English name in lower case, such as "german".
  static bool knows(std::string_view language);
  // REQUIRES: knows(language).
  explicit Stemmer(const std::string& language);

  // As in RediSearch, a word of fewer than four bytes is its own stem.
  std::string stem(std::string_view word);

 private:
  std::unique_ptr<sb_stemmer, void (*)(sb_stemmer*)> stemmer_;
};

}  // namespace quorate::redis::search
