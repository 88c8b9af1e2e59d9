#include "types/vector_set/vector_set_type.h"

#include <string_view>
#include <vector>

#include "quorate/types/vector_set/vector_set_ref.h"

#include "types/module_type.h"

namespace quorate::redis {
namespace {

constexpr ModuleInfo kVectorSetModule{"vectorset", 1};
constexpr CommandFamily kVectorSetFamilies[] = {{{.name = "vector_set"}, 0, vector_set_commands}};

std::string_view no_vector_set_event(coordinator::KeySpace& /*space*/,
                                     const coordinator::KeyRef& /*key*/, std::string_view /*id*/,
                                     bool /*removed*/) {
  return {};
}

std::vector<std::string_view> vector_set_read_command(std::string_view key) {
  return {"TYPE", key};
}

runtime::Result<CopiedValue> vector_set_from_reply(const PlainReply& /*reply*/) {
  return CopiedValue{.error = "a vector set can only be read with DUMP"};
}

constexpr ImportOps kVectorSetImport{
    .digest = digest_of_vector_set,
    .read_command = vector_set_read_command,
    .reply_type = '+',
    .from_reply = vector_set_from_reply,
};

}  // namespace

constinit const TypeOps kVectorSetType{
    .tag = VectorSetRef::kType,
    .name = "vectorset",
    .module = &kVectorSetModule,
    .data_format = cluster::kRecoveryFormat,
    .event_class = '\0',  // Redis publishes no events for these commands.
    .merge_event = no_vector_set_event,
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
