#include "quorate/dispatch/engine/read_key.h"

namespace quorate::redis {

std::string_view type_name(storage::ElementType type) {
  switch (type) {
    case storage::ElementType::hash:
      return "hash";
    case storage::ElementType::set:
      return "set";
    case storage::ElementType::sorted_set:
      return "zset";
    case storage::ElementType::list:
      return "list";
    case storage::ElementType::stream:
      return "stream";
    case storage::ElementType::string:
    case storage::ElementType::piece:
    case storage::ElementType::expiry:
      break;
  }
  return "string";
}

}  // namespace quorate::redis
