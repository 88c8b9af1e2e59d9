// The code that hashes, sets and sorted sets share, because their elements are addressed by name:
// choosing random elements, and scanning.
//
// Source: Redis 7.2 t_hash.c, t_set.c, t_zset.c and db.c. Thread: the shard's.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/coordinator/values/collection_ref.h"
#include "quorate/engine/command_context.h"
#include "quorate/protocol/table/type_ops.h"

namespace quorate::redis {

struct NamedValue {
  std::string name, value;  // A member of a set has no value.
};

using VisitNamed = std::function<void(std::string_view name, std::string_view value)>;

// How the replies of hashes, sets and sorted sets differ.
struct NamedElements {
  const TypeOps& type;
  // The option with which the random command also returns values. Empty if elements have none.
  std::string_view with_values_option;
  // The option with which the scan command omits the values, if there are any.
  std::string_view without_values_option;
  // Writes a value in the reply of the random command.
  void (&reply_value)(ReplyWriter&, std::string_view value);
  // Visits all elements in the order of the command that returns all of them, such as HGETALL.
  void (&visit_in_order)(coordinator::KeySpace&, const coordinator::KeyRef&, const VisitNamed&);
};

inline void reply_bulk_value(ReplyWriter& reply, std::string_view value) { reply.bulk(value); }
void visit_in_stored_order(coordinator::KeySpace& space, const coordinator::KeyRef& key,
                           const VisitNamed& visit);

// Whether the elements are so few and small that Redis would store them in a listpack.
bool fits_listpack(const coordinator::CollectionRef& collection);

// Returns `count` distinct live elements, chosen uniformly, or all of them if there are fewer.
std::vector<NamedValue> random_elements(CommandContext& context,
                                        const coordinator::CollectionRef& collection,
                                        uint64_t count);

// Runs HRANDFIELD, SRANDMEMBER or ZRANDMEMBER.
void reply_random(CommandContext& context, const NamedElements& kind);

// Runs HSCAN, SSCAN or ZSCAN.
void reply_scan(CommandContext& context, const NamedElements& kind);

}  // namespace quorate::redis
