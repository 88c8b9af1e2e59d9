#include "redis/routing/split_request.h"

#include <cassert>
#include <charconv>
#include <string>
#include <utility>

#include "quorate/redis/engine/shard_engine.h"
#include "quorate/redis/table/command_table.h"

#include "redis/engine/reply_limit.h"

namespace quorate::redis {
namespace {

int64_t integer_of(std::string_view reply) {
  int64_t value = 0;
  if (reply.starts_with(':')) std::from_chars(reply.data() + 1, reply.data() + reply.size(), value);
  return value;
}

std::string combined(Combine how, const std::vector<std::string>& replies) {
  int64_t sum = 0;
  std::string all;
  for (const std::string& reply : replies) {
    if (reply.starts_with('-')) return reply;
    sum += integer_of(reply);
    // Of an array of one, its element.
    all += reply.starts_with('*') ? reply.substr(reply.find('\n') + 1) : reply;
  }
  switch (how) {
    case Combine::array:
      return "*" + std::to_string(replies.size()) + "\r\n" + all;
    case Combine::sum:
      return ":" + std::to_string(sum) + "\r\n";
    case Combine::ok:
      break;
  }
  return "+OK\r\n";
}

}  // namespace

bool SplitRequest::divides(const Request& request) {
  const CommandSpec& spec = *request.spec;
  const auto step = static_cast<size_t>(spec.key_step);
  return !spec.per_key.empty() &&
         static_cast<size_t>(spec.first_key) + request.keys.size() * step == request.args.size();
}

SplitRequest::SplitRequest(const ShardEngine& engine, const Request& request,
                           std::shared_ptr<ReplySink> whole)
    : request_(request), part_spec_(engine.commands().find(Args(&request.spec->per_key, 1))) {
  assert(part_spec_ != nullptr);
  const Combine how = request.spec->combine;
  auto budget = whole->budget();
  parts_ = std::make_shared<ReplyParts>(request.keys.size(),
                                        [how, whole = std::move(whole)](const auto& replies) {
                                          whole->replied(combined(how, replies));
                                        });
  if (how == Combine::array) parts_->limit(reply_bytes_max(engine), std::move(budget));
}

Request SplitRequest::part(size_t i) {
  const auto step = static_cast<size_t>(request_.spec->key_step);
  const auto first = static_cast<size_t>(request_.spec->first_key) + i * step;
  part_args_.assign({request_.spec->per_key});
  const Args of_key = request_.args.subspan(first, step);
  part_args_.insert(part_args_.end(), of_key.begin(), of_key.end());
  Request part = request_;
  part.spec = part_spec_;
  part.args = part_args_;
  part.keys = request_.keys.subspan(i, 1);
  return part;
}

}  // namespace quorate::redis
