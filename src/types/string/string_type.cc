#include "types/string/string_type.h"

#include <cstddef>
#include <string>
#include <string_view>

#include "quorate/object/counter.h"
#include "quorate/types/string/string_ref.h"

namespace quorate::redis {
namespace {

using coordinator::KeyRef;
using coordinator::KeySpace;

constexpr CommandFamily kStringFamilies[] = {
    {{.name = "string", .expects_strings = true}, acl_category::kString, string_commands},
    {{.name = "string", .expects_strings = true}, acl_category::kString, counter_commands},
    {{.name = "string", .expects_strings = true}, acl_category::kString, lcs_commands},
    {{.name = "bitmap"}, acl_category::kBitmap, bitmap_commands},
    {{.name = "hyperloglog"}, acl_category::kHyperLogLog, hyperloglog_commands},
};

std::string_view string_object_encoding(KeySpace& space, const KeyRef& key) {
  constexpr size_t kEmbeddedBytesMax = 44, kIntegerBytesMax = 20;
  std::string scratch;
  const std::string_view text = space.text(key, scratch);
  if (text.size() <= kIntegerBytesMax && object::parse_integer(text)) return "int";
  return text.size() <= kEmbeddedBytesMax ? "embstr" : "raw";
}

std::string_view string_merge_event(KeySpace& /*space*/, const KeyRef& key, std::string_view id,
                                    bool /*removed*/) {
  if (!id.empty()) return "setrange";
  return key.entry->form() == storage::Form::counter ? "incrby" : "set";
}

}  // namespace

constinit const TypeOps kStringType{
    .tag = StringRef::kType,
    .name = "string",
    .module = nullptr,
    .event_class = '$',
    .merge_event = string_merge_event,
    .commands = kStringFamilies,
    .blocking = BlockingKind::none,
    .ordered = false,
    .object_encoding = string_object_encoding,
    .watch_version = version_of_whole_key,
    .rdb = kStringRdb,
    .replica = kStringReplica,
    .import = kStringImport,
};

}  // namespace quorate::redis
