#include "types/list/list_type.h"

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "quorate/types/list/list_ref.h"

namespace quorate::redis {
namespace {

using coordinator::KeyRef;
using coordinator::KeySpace;

constexpr CommandFamily kListFamilies[] = {
    {{.name = "list"}, acl_category::kList, list_commands},
};

std::string_view list_object_encoding(KeySpace& space, const KeyRef& key) {
  constexpr size_t kListpackBytesMax = 8192;
  size_t bytes = 0;
  ListRef(space, key).visit([&](std::string_view, std::string_view value, uint64_t) {
    bytes += value.size();
    return bytes <= kListpackBytesMax;
  });
  return bytes <= kListpackBytesMax ? "listpack" : "quicklist";
}

std::string_view list_merge_event(KeySpace& space, const KeyRef& key, std::string_view id,
                                  bool removed) {
  if (id.empty()) return removed ? "lrem" : "rpush";
  const storage::Collection& elements = space.elements(key);
  const size_t rank = elements.tree().rank_of(elements.tree().place_of(id));
  if (rank + (removed ? 0 : 1) >= elements.size()) return removed ? "rpop" : "rpush";
  if (rank == 0) return removed ? "lpop" : "lpush";
  return removed ? "lrem" : "linsert";
}

}  // namespace

constinit const TypeOps kListType{
    .tag = ListRef::kType,
    .name = "list",
    .module = nullptr,
    .event_class = 'l',
    .merge_event = list_merge_event,
    .commands = kListFamilies,
    .blocking = BlockingKind::pop,
    .ordered = true,
    .object_encoding = list_object_encoding,
    .watch_version = version_of_whole_key,
    .rdb = kListRdb,
    .replica = kListReplica,
    .import = kListImport,
};

}  // namespace quorate::redis
