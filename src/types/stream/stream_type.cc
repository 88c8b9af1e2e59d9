#include "types/stream/stream_type.h"

#include <cstdint>
#include <string_view>

#include "quorate/types/stream/stream_ref.h"

namespace quorate::redis {
namespace {

using coordinator::KeyRef;
using coordinator::KeySpace;

constexpr CommandFamily kStreamFamilies[] = {
    {{.name = "stream"}, acl_category::kStream, stream_commands},
    {{.name = "stream"}, acl_category::kStream, stream_claim_commands},
    {{.name = "stream"}, acl_category::kStream, stream_delete_commands},
    {{.name = "stream"}, acl_category::kStream, stream_group_commands},
    {{.name = "stream"}, acl_category::kStream, stream_info_commands},
    {{.name = "stream"}, acl_category::kStream, stream_producer_commands},
};

// Changes to consumer groups do not make a WATCH fail.
uint64_t stream_watch_version(KeySpace& space, const KeyRef& key) {
  return StreamRef(space, key).version();
}

std::string_view stream_object_encoding(KeySpace& /*space*/, const KeyRef& /*key*/) {
  return "stream";
}

std::string_view stream_merge_event(KeySpace& /*space*/, const KeyRef& /*key*/, std::string_view id,
                                    bool removed) {
  const auto entries = storage::Collection::backlog_of(StreamRef::kType);
  if (!id.empty() && !id.starts_with(entries->from)) return {};
  return removed ? "xdel" : "xadd";
}

}  // namespace

constinit const TypeOps kStreamType{
    .tag = StreamRef::kType,
    .name = "stream",
    .module = nullptr,
    .event_class = 't',
    .merge_event = stream_merge_event,
    .commands = kStreamFamilies,
    .blocking = BlockingKind::read,
    .ordered = true,
    .object_encoding = stream_object_encoding,
    .watch_version = stream_watch_version,
    .rdb = kStreamRdb,
    .replica = kStreamReplica,
    .import = kStreamImport,
};

}  // namespace quorate::redis
