#include "search/text/stemmer.h"

#include <libstemmer.h>

#include "quorate/runtime/assert.h"

namespace quorate::redis::search {

bool Stemmer::knows(std::string_view language) {
  for (const char* const* name = sb_stemmer_list(); *name != nullptr; ++name) {
    if (language == *name) return true;
  }
  return false;
}

Stemmer::Stemmer(const std::string& language)
    : stemmer_(sb_stemmer_new(language.c_str(), "UTF_8"), sb_stemmer_delete) {
  QUORATE_ASSERT(stemmer_ != nullptr);
}

std::string Stemmer::stem(std::string_view word) {
  constexpr size_t kBytesMin = 4, kBytesMax = 256;
  if (word.size() < kBytesMin || word.size() > kBytesMax) return std::string(word);
  const sb_symbol* const result =
      sb_stemmer_stem(stemmer_.get(), reinterpret_cast<const sb_symbol*>(word.data()),
                      static_cast<int>(word.size()));
  QUORATE_ASSERT(result != nullptr);
  return {result, result + sb_stemmer_length(stemmer_.get())};
}

}  // namespace quorate::redis::search
