// What the commands of hashes, sets and sorted sets have in common: random elements, and scans.
//
// Source: Redis 7.2 t_hash.c, t_set.c, t_zset.c and db.c. Thread: the shard's.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/coordinator/values/collection_ref.h"
#include "quorate/dispatch/engine/command_context.h"

namespace quorate::redis {

struct NamedValue {
  std::string name, value;  // a member of a set has no value
};

// So many live elements, each as likely as another, all different; all of them if there are fewer.
std::vector<NamedValue> random_elements(CommandContext& context,
                                        const coordinator::CollectionRef& collection,
                                        uint64_t count);

// What OBJECT ENCODING answers: by its default limits Redis would keep such elements in one piece
// ("listpack", "intset"), or not.
std::string_view encoding_of(const coordinator::CollectionRef& collection,
                             storage::ElementType type);

// HRANDFIELD, SRANDMEMBER and ZRANDMEMBER: key [count [`with`]].
void reply_random(CommandContext& context, storage::ElementType type, std::string_view with);

// HSCAN, SSCAN and ZSCAN.
void reply_scan(CommandContext& context, storage::ElementType type);

}  // namespace quorate::redis
