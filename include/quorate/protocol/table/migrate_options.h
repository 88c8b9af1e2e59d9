// MigrateOptions are the arguments of MIGRATE behind its timeout. Key specs cannot describe them,
// because a password or a key may be the word KEYS. Thread: any.
#pragma once

#include <cstddef>
#include <string_view>

#include "quorate/protocol/resp/request_parser.h"

namespace quorate::redis {

struct MigrateOptions {
  static constexpr size_t kKeyAt = 3, kOptionsAt = 6;

  // The result views `args`. REQUIRES: there are at least kOptionsAt of them.
  static MigrateOptions parse(Args args);

  bool copy = false, replace = false;
  Args credentials = {};  // the arguments for AUTH, if any
  size_t first_key = kKeyAt, keys = 1;
  std::string_view error = {};  // the text of the reply, if the options are invalid
};

}  // namespace quorate::redis
