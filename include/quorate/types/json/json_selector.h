// PathSelector is a parsed path with which other modules read values of JSON documents.
//
// Errors are the texts of error replies. Thread: any may share it; select() runs on the key's
// shard.
#pragma once

#include <expected>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/coordinator/values/key_space.h"

namespace quorate::redis::json {

struct Path;

class PathSelector {
 public:
  static std::expected<PathSelector, std::string> parse(std::string_view path);

  // Whether the path names one value. Any other may visit the whole document.
  bool is_singular() const;
  // Returns the canonical texts (json_text.h) of the matches. It fails if they exceed `bytes_max`.
  // REQUIRES: the key exists and is a document.
  std::expected<std::vector<std::string>, std::string> select(coordinator::KeySpace& space,
                                                              const coordinator::KeyRef& key,
                                                              size_t bytes_max) const;

 private:
  std::shared_ptr<const Path> path_;
};

}  // namespace quorate::redis::json
