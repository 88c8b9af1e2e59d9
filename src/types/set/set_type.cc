#include "types/set/set_type.h"

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "quorate/object/counter.h"
#include "quorate/types/set/set_ref.h"

namespace quorate::redis {
namespace {

using coordinator::KeyRef;
using coordinator::KeySpace;

constexpr CommandFamily kSetFamilies[] = {
    {{.name = "set"}, acl_category::kSet, set_commands},
};

bool fits_intset(const SetRef& set) {
  constexpr size_t kIntegersMax = 512;
  bool integers = set.size() <= kIntegersMax;
  if (!integers) return false;
  set.visit([&](std::string_view member, std::string_view, uint64_t) {
    integers = object::parse_integer(member).has_value();
    return integers;
  });
  return integers;
}

std::string_view set_object_encoding(KeySpace& space, const KeyRef& key) {
  const SetRef set(space, key);
  if (fits_intset(set)) return "intset";
  return fits_listpack(set) ? "listpack" : "hashtable";
}

std::string_view set_merge_event(KeySpace& /*space*/, const KeyRef& /*key*/,
                                 std::string_view /*id*/, bool removed) {
  return removed ? "srem" : "sadd";
}

}  // namespace

constinit const TypeOps kSetType{
    .tag = SetRef::kType,
    .name = "set",
    .module = nullptr,
    .event_class = 's',
    .merge_event = set_merge_event,
    .commands = kSetFamilies,
    .blocking = BlockingKind::none,
    .ordered = false,
    .object_encoding = set_object_encoding,
    .watch_version = version_of_whole_key,
    .rdb = kSetRdb,
    .replica = kSetReplica,
    .import = kSetImport,
};

constinit const NamedElements kSetElements{
    .type = kSetType,
    .with_values_option = "",
    .without_values_option = {},
    .reply_value = reply_bulk_value,
    .visit_in_order = visit_in_stored_order,
};

}  // namespace quorate::redis
