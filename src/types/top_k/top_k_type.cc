#include "types/top_k/top_k_type.h"

#include "types/module_type.h"
#include "types/sketch_type.h"

namespace quorate::redis {
namespace {

constexpr CommandFamily kTopKFamilies[] = {
    {{.name = "topk"}, acl_category::kTopK, top_k_commands},
};

}  // namespace

constinit const TypeOps kTopKType{
    .tag = storage::ElementType::top_k,
    .name = "TopK-TYPE",
    .module = &kSketchModule,
    .event_class = kNoEventClass,
    .merge_event = no_merge_event,
    .commands = kTopKFamilies,
    .blocking = BlockingKind::none,
    .ordered = false,
    .object_encoding = module_object_encoding,
    .watch_version = version_of_whole_key,
    .rdb = kTopKRdb,
    .replica = kSentWhole<kTopKRdb>,
    .import = kTopKImport,
};

}  // namespace quorate::redis
