#include "types/vector_set/vector_set_type.h"

#include "quorate/types/vector_set/vector_set_ref.h"

#include "types/module_type.h"

namespace quorate::redis {
namespace {

constexpr ModuleInfo kVectorSetModule{"vectorset", 1};
constexpr CommandFamily kVectorSetFamilies[] = {{{.name = "vector_set"}, 0, vector_set_commands}};

constexpr ImportOps kVectorSetImport = DumpOnlyImport::ops(digest_of_vector_set);

}  // namespace

constinit const TypeOps kVectorSetType{
    .tag = VectorSetRef::kType,
    .name = "vectorset",
    .module = &kVectorSetModule,
    .event_class = kNoEventClass,
    .merge_event = no_merge_event,
    .commands = kVectorSetFamilies,
    .blocking = BlockingKind::none,
    .ordered = false,
    .object_encoding = module_object_encoding,
    .watch_version = version_of_whole_key,
    .rdb = kVectorSetRdb,
    .replica = kVectorSetReplica,
    .import = kVectorSetImport,
};

}  // namespace quorate::redis
