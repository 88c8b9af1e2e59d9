#include "types/cuckoo/cuckoo_type.h"

#include "types/module_type.h"

namespace quorate::redis {
namespace {

constexpr CommandFamily kCuckooFamilies[] = {
    {{.name = "cf"}, acl_category::kCuckoo, cuckoo_commands},
};

}  // namespace

constinit const TypeOps kCuckooType{
    .tag = storage::ElementType::cuckoo,
    .name = "MBbloomCF",
    .module = &kSketchModule,
    .event_class = kNoEventClass,
    .merge_event = no_merge_event,
    .commands = kCuckooFamilies,
    .blocking = BlockingKind::none,
    .ordered = true,
    .object_encoding = module_object_encoding,
    .watch_version = version_of_whole_key,
    .rdb = kCuckooRdb,
    .replica = kCuckooReplica,
    .import = kCuckooImport,
};

}  // namespace quorate::redis
