#include "quorate/dispatch/routing/split_request.h"

#include <algorithm>
#include <string>
#include <utility>

#include "quorate/engine/reply_limit.h"
#include "quorate/engine/shard_env.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/runtime/assert.h"

namespace quorate::redis {

CombinedReply::CombinedReply(Combine how, size_t keys) : how_(how) {
  if (how == Combine::array) text_ = "*" + std::to_string(keys) + "\r\n";
}

void CombinedReply::add(std::string_view reply) {
  if (text_.starts_with('-')) return;
  if (reply.starts_with('-')) {
    text_ = reply;
  } else if (how_ == Combine::array) {
    // If the reply for one key is an array of one element, only the element is added.
    text_ += reply.starts_with('*') ? reply.substr(reply.find('\n') + 1) : reply;
  } else if (reply.starts_with(':')) {
    sum_ += take_token(reply).value_or(ReplyToken()).number;
  }
}

std::string CombinedReply::finish() && {
  if (!text_.empty()) return std::move(text_);
  return how_ == Combine::sum ? ":" + std::to_string(sum_) + "\r\n" : "+OK\r\n";
}

bool SplitRequest::divides(const Request& request) {
  const CommandSpec& spec = *request.spec;
  const auto step = static_cast<size_t>(spec.key_step);
  return !spec.per_key.empty() && static_cast<size_t>(spec.first_key) + request.keys.size() * step +
                                          spec.shared_arguments(request.args).size() ==
                                      request.args.size();
}

bool SplitRequest::must_run_per_key(ShardEnv& env, const Request& request) {
  const cluster::ClusterView& view = *env.shard_cluster()->view();
  const cluster::Quorum& quorum = view.quorum();
  const cluster::Quorum own = request.quorums.in(quorum);
  if (own.read < quorum.read || own.write < quorum.write) return true;
  // An atomic read asks only one replica of each key, so it cannot provide a read quorum.
  const bool needs_quorum_reads =
      !request.spec->may_write() &&
      (own.read > quorum.read || quorum.read + quorum.write <= quorum.replicas);
  const auto has_stand_ins = [&](const object::Key& key) { return !view.stand_ins(key).empty(); };
  return needs_quorum_reads || std::ranges::any_of(request.keys, has_stand_ins);
}

bool SplitRequest::may_retry(ShardEnv& env, const Request& request, ErrorCode code) {
  const auto& policies = env.shard_cluster()->view()->conflict_policies();
  const auto is_sloppy = [&](const object::Key& key) { return policies.sloppy(key.name); };
  return asks_for_retry(code) ||
         (code == ErrorCode::no_quorum && std::ranges::any_of(request.keys, is_sloppy));
}

SplitRequest::SplitRequest(const ShardEnv& env, const Request& request,
                           std::shared_ptr<ReplySink> reply_sink)
    : request_(request), part_spec_(env.commands().find(Args(&request.spec->per_key, 1))) {
  QUORATE_ASSERT(part_spec_ != nullptr && divides(request));
  const Combine how = request.spec->combine;
  auto budget = reply_sink->budget();
  parts_ = std::make_shared<ReplyParts>(
      request.keys.size(), [how, reply_sink = std::move(reply_sink)](const auto& replies) {
        CombinedReply combined(how, replies.size());
        for (const std::string& reply : replies) combined.add(reply);
        reply_sink->replied(std::move(combined).finish());
      });
  if (how == Combine::array) parts_->limit(reply_bytes_max(env), std::move(budget));
}

Request SplitRequest::part(size_t i) {
  const auto step = static_cast<size_t>(request_.spec->key_step);
  const auto first = static_cast<size_t>(request_.spec->first_key) + i * step;
  part_args_.assign({request_.spec->per_key});
  const Args of_key = request_.args.subspan(first, step);
  part_args_.insert(part_args_.end(), of_key.begin(), of_key.end());
  for (const auto word : request_.spec->shared_arguments(request_.args)) part_args_.push_back(word);
  Request part = request_;
  part.spec = part_spec_;
  part.args = part_args_;
  part.keys = request_.keys.subspan(i, 1);
  return part;
}

}  // namespace quorate::redis
