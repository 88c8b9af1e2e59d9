#include "session/blocking/put_back.h"

#include "quorate/engine/arguments.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/protocol/table/type_ops.h"

namespace quorate::redis {
namespace {

// Returns the strings and the doubles of nested arrays.
std::vector<std::string_view> leaves_of_reply(std::string_view reply) {
  std::vector<std::string_view> leaves;
  while (const auto token = take_token(reply)) {
    if (token->type == '$' || token->type == ',') leaves.push_back(token->text);
  }
  return leaves;
}

bool pops_from_the_right(const Request& pop) {
  constexpr size_t kEndOfBlmpop = 4;
  if (!pop.spec->has(command_flag::kTimeoutFirst)) return pop.spec->code == CommandCode::brpop;
  return same_name(pop.args[kEndOfBlmpop], "RIGHT");
}

}  // namespace

// The reply has the key, and then the elements or the pairs of member and score.
std::vector<std::string_view> put_back_arguments(const Request& pop, std::string_view reply) {
  const CommandSpec& spec = *pop.spec;
  if (!spec.pops_first || spec.type->blocking != BlockingKind::pop || is_error(reply)) return {};
  std::vector<std::string_view> args{"zadd", pop.keys[0].name, "NX"};
  if (spec.type->tag == storage::ElementType::list) {
    args = {pops_from_the_right(pop) ? "rpush" : "lpush", pop.keys[0].name};
  }
  const std::vector<std::string_view> leaves = leaves_of_reply(reply);
  args.insert(args.end(), leaves.rbegin(), leaves.rend() - 1);
  return args;
}

}  // namespace quorate::redis
