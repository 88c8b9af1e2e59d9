#include "tools/import/libraries.h"

#include <string_view>

#include "quorate/engine/arguments.h"
#include "quorate/protocol/resp/quoted_text.h"
#include "quorate/psync/remote/reply_parts.h"

namespace quorate::redis {
namespace {

// For a server that refuses FUNCTION LIST. Servers before Redis 7 have no functions, but a later
// one may have the command renamed.
bool has_no_libraries(std::string_view refusal, std::string_view memory_info) {
  if (memory_info.contains("\nnumber_of_libraries:")) {
    return memory_info.contains("\nnumber_of_libraries:0\r");
  }
  return is_unknown_command(refusal);
}

}  // namespace

runtime::Result<LibraryCodes> read_libraries(Worker& worker, const Topology& topology) {
  LibraryCodes libraries;
  for (const ServerUrl& url : topology.nodes) {
    RemoteServer node(*topology.server.connector, url);
    CommandPipeline pipeline;
    pipeline.add({"FUNCTION", "LIST", "WITHCODE"});
    pipeline.add({"INFO", "memory"});
    const auto replies = node.execute(worker, 0, pipeline);
    if (!replies) return std::unexpected(replies.error());
    const std::string_view list = (*replies)->each[0];
    if (!is_array(list) && !has_no_libraries(list, (*replies)->each[1])) {
      return node.refusal("FUNCTION LIST", list);
    }
    for (const std::string_view library : elements_in_reply(list)) {
      const std::string_view name = text_in_reply(field_in_reply(library, "library_name"));
      const std::string_view code = text_in_reply(field_in_reply(library, "library_code"));
      if (libraries.emplace(name, code).first->second != code) {
        return runtime::fail("the nodes have different versions of the library " + quoted(name));
      }
    }
  }
  return libraries;
}

}  // namespace quorate::redis
