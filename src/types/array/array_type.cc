#include "types/array/array_type.h"

#include <string_view>

#include "types/array/array_ref.h"

namespace quorate::redis {
namespace {

constexpr CommandFamily kArrayFamilies[] = {
    {{.name = "array"}, acl_category::kArray, array_commands},
    {{.name = "array"}, acl_category::kArray, array_query_commands},
};

std::string_view array_object_encoding(coordinator::KeySpace& /*space*/,
                                       const coordinator::KeyRef& /*key*/) {
  return "sliced-array";
}

std::string_view array_merge_event(coordinator::KeySpace& /*space*/,
                                   const coordinator::KeyRef& /*key*/, std::string_view id,
                                   bool removed) {
  if (id == kArrayCursorId) return "arseek";
  return removed ? "ardel" : "arset";
}

}  // namespace

constinit const TypeOps kArrayType{
    .tag = ArrayRef::kType,
    .name = "array",
    .module = nullptr,
    .event_class = 'a',
    .merge_event = array_merge_event,
    .commands = kArrayFamilies,
    .blocking = BlockingKind::none,
    .ordered = false,  // An index is a name: no change moves another element.
    .object_encoding = array_object_encoding,
    .watch_version = version_of_whole_key,
    .rdb = kArrayRdb,
    .replica = kArrayReplica,
    .import = kArrayImport,
};

}  // namespace quorate::redis
