#include "types/json/json_call.h"

#include <fmt/format.h>
#include <utility>

#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"

namespace quorate::redis::json {

Document open_document(CommandContext& context, size_t key) {
  const coordinator::KeyRef ref =
      context.spec.may_write() ? context.open(key) : read_key(context, key);
  if (ref.exists && ref.type() != Document::kType) {
    throw Refusal("WRONGTYPE Operation against a key holding the wrong kind of value");
  }
  return {context.space, ref};
}

int64_t index_argument(std::string_view text) {
  const auto index = object::parse_integer(text);
  if (!index) throw Refusal(std::string(kNotAnInteger));
  return *index;
}

Call::Call(CommandContext& context, size_t path_at)
    : context_(context),
      document_(open_document(context)),
      path_(parse_path(path_at < context.args.size() ? context.args[path_at] : ".")) {
  if (auto root = document_.root()) {
    matches_ = Query(document_, *std::move(root)).select(path_.segments);
  }
}

const Nodes& Call::matches() const {
  if (!has_key()) throw Refusal(kNoSuchKey);
  return *matches_;
}

void Call::reply_each(std::optional<Kind> kind, const std::function<void(const Node&)>& reply) {
  OutputBuffer& out = context_.reply.buffer();
  const size_t begin = out.size();
  if (!is_legacy()) context_.reply.array(matches().size());
  bool has_result = false;
  for (const Node& node : matches()) {
    if (!kind || node.kind() == kind) {
      if (is_legacy()) out.truncate(begin);
      reply(node);
      check_reply_bytes(out.size() - begin);
      has_result = true;
    } else if (!is_legacy()) {
      context_.reply.null();
    }
    if (is_legacy() && !context_.spec.may_write()) break;
  }
  if (is_legacy() && !has_result) {
    constexpr std::string_view kKinds[] = {"null",     "a bool",   "a number",
                                           "a string", "an array", "an object"};
    if (!kind) throw Refusal(kNoSuchPath);
    throw Refusal(fmt::format("{} or not {}", kNoSuchPath, kKinds[std::to_underlying(*kind)]));
  }
  editor_.commit();
}

}  // namespace quorate::redis::json
