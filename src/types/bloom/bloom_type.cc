#include "types/bloom/bloom_type.h"

#include "types/bloom/bloom_ref.h"
#include "types/module_type.h"

namespace quorate::redis {
namespace {

constexpr CommandFamily kBloomFamilies[] = {
    {{.name = "bf"}, acl_category::kBloom, bloom_commands},
};

std::string_view bloom_merge_event(coordinator::KeySpace& /*space*/,
                                   const coordinator::KeyRef& /*key*/, std::string_view /*id*/,
                                   bool /*removed*/) {
  return "bf.add";
}

}  // namespace

constinit const TypeOps kBloomType{
    .tag = BloomRef::kType,
    .name = "MBbloom--",
    .module = &kSketchModule,
    .event_class = 'd',
    .merge_event = bloom_merge_event,
    .commands = kBloomFamilies,
    .blocking = BlockingKind::none,
    .ordered = true,
    .object_encoding = module_object_encoding,
    .watch_version = version_of_whole_key,
    .rdb = kBloomRdb,
    .replica = kBloomReplica,
    .import = kBloomImport,
};

}  // namespace quorate::redis
