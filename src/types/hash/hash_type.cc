#include "types/hash/hash_type.h"

#include <string_view>

#include "quorate/types/hash/hash_ref.h"

namespace quorate::redis {
namespace {

using coordinator::KeyRef;
using coordinator::KeySpace;

constexpr CommandFamily kHashFamilies[] = {
    {{.name = "hash"}, acl_category::kHash, hash_commands},
};

std::string_view hash_object_encoding(KeySpace& space, const KeyRef& key) {
  return fits_listpack(HashRef(space, key)) ? "listpack" : "hashtable";
}

std::string_view hash_merge_event(KeySpace& /*space*/, const KeyRef& /*key*/,
                                  std::string_view /*id*/, bool removed) {
  return removed ? "hdel" : "hset";
}

}  // namespace

constinit const TypeOps kHashType{
    .tag = HashRef::kType,
    .name = "hash",
    .module = nullptr,
    .event_class = 'h',
    .merge_event = hash_merge_event,
    .commands = kHashFamilies,
    .blocking = BlockingKind::none,
    .ordered = false,
    .object_encoding = hash_object_encoding,
    .watch_version = version_of_whole_key,
    .rdb = kHashRdb,
    .replica = kHashReplica,
    .import = kHashImport,
};

constinit const NamedElements kHashElements{
    .type = kHashType,
    .with_values_option = "WITHVALUES",
    .without_values_option = "NOVALUES",
    .reply_value = reply_bulk_value,
    .visit_in_order = visit_in_stored_order,
};

}  // namespace quorate::redis
