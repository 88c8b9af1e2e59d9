// SortScript rewrites a SORT as a Lua script if its BY or GET pattern names keys that may be on
// other shards or nodes.
//
// These keys are unknown until the elements have been read. A script can use undeclared keys
// wherever they are, and is atomic (script_run.h). Thread: one at a time.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "quorate/engine/request.h"
#include "quorate/runtime/assert.h"

namespace quorate::redis {

class ShardEnv;

inline bool is_sort(const CommandSpec& spec) {
  return spec.code == CommandCode::sort || spec.code == CommandCode::sort_ro;
}

class SortScript {
 public:
  // The object converts to true if the request needs the script. A request with invalid options
  // does not, so that the handler of SORT reports the error.
  SortScript(const Request& sort, const ShardEnv& env);
  explicit operator bool() const { return !args_.empty(); }

  // The EVAL request. It views this object and the arguments of `sort`. REQUIRES: the object
  // converts to true.
  const Request& request() const {
    QUORATE_ASSERT(!args_.empty());
    return request_;
  }

 private:
  Request request_;
  std::vector<std::string_view> args_;
};

}  // namespace quorate::redis
