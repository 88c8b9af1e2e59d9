#include "types/json/json_type.h"

#include "types/json/json_document.h"
#include "types/module_type.h"

namespace quorate::redis {
namespace {

constexpr CommandFamily kJsonFamilies[] = {
    {{.name = "json"}, acl_category::kJson, json::array_commands},
    {{.name = "json"}, acl_category::kJson, json::assignment_commands},
    {{.name = "json"}, acl_category::kJson, json::read_commands},
    {{.name = "json"}, acl_category::kJson, json::scalar_commands},
};

std::string_view json_merge_event(coordinator::KeySpace& /*space*/,
                                  const coordinator::KeyRef& /*key*/, std::string_view /*id*/,
                                  bool /*removed*/) {
  return "json.set";
}

}  // namespace

constinit const TypeOps kJsonType{
    .tag = json::Document::kType,
    .name = "ReJSON-RL",
    .module = &kJsonModule,
    .event_class = 'd',
    .merge_event = json_merge_event,
    .commands = kJsonFamilies,
    .blocking = BlockingKind::none,
    .ordered = true,
    .object_encoding = module_object_encoding,
    .watch_version = version_of_whole_key,
    .rdb = json::kRdb,
    .replica = json::kReplica,
    .import = json::kImport,
};

}  // namespace quorate::redis
