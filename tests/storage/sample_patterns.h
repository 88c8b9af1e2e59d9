// ACL key patterns for the tests of compression, which lies below the module that matches globs.
#pragma once

#include <fnmatch.h>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/storage/compression/key_patterns.h"

namespace quorate::storage {

inline bool matches_glob(std::string_view glob, std::string_view key) {
  return fnmatch(std::string(glob).c_str(), std::string(key).c_str(), 0) == 0;
}

inline KeyPatterns patterns_of(const std::vector<std::string>& globs) {
  std::vector<KeyPatterns::Pattern> patterns;
  patterns.reserve(globs.size());
  for (const std::string& glob : globs) patterns.push_back({glob});
  return {std::move(patterns), matches_glob};
}

}  // namespace quorate::storage
