// SortScript: SORT whose BY or GET names keys that may be on other shards or nodes.
//
// Nobody knows these keys before the elements are read. A script can use such keys wherever they
// are, and nobody else sees a state between (script_run.h). So SORT becomes the call of one.
// Thread: any one.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "quorate/dispatch/engine/request.h"

namespace quorate::redis {

class ShardEngine;

inline bool is_sort(const CommandSpec& spec) {
  return spec.full_name == "sort" || spec.full_name == "sort_ro";
}

class SortScript {
 public:
  // Whether the request needs it. One with an error in its options does not: its own function says
  // what is wrong.
  SortScript(const Request& sort, const ShardEngine& engine);
  explicit operator bool() const { return !args_.empty(); }

  // REQUIRES: it needs it. Views this and what the request views.
  const Request& request() const { return request_; }

 private:
  Request request_;
  std::vector<std::string_view> args_;
};

}  // namespace quorate::redis
