#include "types/zset/sorted_set_type.h"

#include <string_view>

#include "quorate/object/score.h"
#include "quorate/types/zset/sorted_set_ref.h"

namespace quorate::redis {
namespace {

using coordinator::KeyRef;
using coordinator::KeySpace;

constexpr CommandFamily kSortedSetFamilies[] = {
    {{.name = "sorted-set"}, acl_category::kSortedSet, sorted_set_commands},
    {{.name = "sorted-set"}, acl_category::kSortedSet, sorted_set_algebra_commands},
    {{.name = "sorted-set"}, acl_category::kSortedSet, sorted_set_range_commands},
    {{.name = "geo"}, acl_category::kGeo, geo_commands},
};

void reply_score_text(ReplyWriter& reply, std::string_view score) {
  if (reply.resp3()) {
    reply.double_(object::score_of(score));
  } else {
    reply.bulk(score);
  }
}

void visit_by_score(KeySpace& space, const KeyRef& key, const VisitNamed& visit) {
  SortedSetRef(space, key)
      .visit_from(0, SortedSetRef::Way::forward, [&](auto member, double score) {
        char text[object::kDoubleBytesMax];
        visit(member, std::string_view(text, object::format_double(score, text)));
        return true;
      });
}

std::string_view sorted_set_object_encoding(KeySpace& space, const KeyRef& key) {
  return fits_listpack(SortedSetRef(space, key)) ? "listpack" : "skiplist";
}

std::string_view sorted_set_merge_event(KeySpace& /*space*/, const KeyRef& /*key*/,
                                        std::string_view /*id*/, bool removed) {
  return removed ? "zrem" : "zadd";
}

}  // namespace

constinit const TypeOps kSortedSetType{
    .tag = SortedSetRef::kType,
    .name = "zset",
    .module = nullptr,
    .event_class = 'z',
    .merge_event = sorted_set_merge_event,
    .commands = kSortedSetFamilies,
    .blocking = BlockingKind::pop,
    .ordered = false,
    .object_encoding = sorted_set_object_encoding,
    .watch_version = version_of_whole_key,
    .rdb = kSortedSetRdb,
    .replica = kSortedSetReplica,
    .import = kSortedSetImport,
};

constinit const NamedElements kSortedSetElements{
    .type = kSortedSetType,
    .with_values_option = "WITHSCORES",
    .without_values_option = "NOSCORES",
    .reply_value = reply_score_text,
    .visit_in_order = visit_by_score,
};

}  // namespace quorate::redis
