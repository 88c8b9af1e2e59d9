#include "types/count_min/count_min_type.h"

#include "types/count_min/count_min_ref.h"
#include "types/module_type.h"
#include "types/sketch_type.h"

namespace quorate::redis {
namespace {

constexpr CommandFamily kCountMinFamilies[] = {
    {{.name = "cms"}, acl_category::kCountMin, count_min_commands},
};

std::string_view count_min_merge_event(coordinator::KeySpace& /*space*/,
                                       const coordinator::KeyRef& /*key*/, std::string_view /*id*/,
                                       bool /*removed*/) {
  return "cms.incrby";
}

}  // namespace

constinit const TypeOps kCountMinType{
    .tag = CountMinRef::kType,
    .name = "CMSk-TYPE",
    .module = &kSketchModule,
    .event_class = 'd',
    .merge_event = count_min_merge_event,
    .commands = kCountMinFamilies,
    .blocking = BlockingKind::none,
    .ordered = false,
    .object_encoding = module_object_encoding,
    .watch_version = version_of_whole_key,
    .rdb = kCountMinRdb,
    .replica = kSentWhole<kCountMinRdb>,
    .import = kCountMinImport,
};

}  // namespace quorate::redis
