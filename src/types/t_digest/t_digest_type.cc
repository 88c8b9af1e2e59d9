#include "types/t_digest/t_digest_type.h"

#include "types/module_type.h"
#include "types/sketch_type.h"

namespace quorate::redis {
namespace {

constexpr CommandFamily kTDigestFamilies[] = {
    {{.name = "tdigest"}, acl_category::kTDigest, t_digest_commands},
};

}  // namespace

constinit const TypeOps kTDigestType{
    .tag = storage::ElementType::t_digest,
    .name = "TDIS-TYPE",
    .module = &kSketchModule,
    .event_class = kNoEventClass,
    .merge_event = no_merge_event,
    .commands = kTDigestFamilies,
    .blocking = BlockingKind::none,
    .ordered = false,
    .object_encoding = module_object_encoding,
    .watch_version = version_of_whole_key,
    .rdb = kTDigestRdb,
    .replica = kSentWhole<kTDigestRdb>,
    .import = kTDigestImport,
};

}  // namespace quorate::redis
