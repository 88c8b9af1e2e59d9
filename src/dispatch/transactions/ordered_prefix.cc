#include "quorate/dispatch/transactions/ordered_prefix.h"

#include <algorithm>
#include <utility>

#include "quorate/dispatch/routing/linked_keys.h"
#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/protocol/resp/error_reply.h"

#include "dispatch/transactions/shared_transactions.h"
#include "dispatch/transactions/versioned_reads.h"

namespace quorate::redis {

// The error kReplyTooLarge is retried too, because the requests of a batch share one size limit.
bool needs_own_routing(const Request& request, std::string_view reply) {
  return asks_for_retry(code_in_reply(reply)) || lacks_links(request, reply) ||
         (reply.starts_with('-') && reply.substr(1).starts_with(kReplyTooLarge));
}

bool may_join_prefix(const Request& request) {
  const CommandSpec& spec = *request.spec;
  return request.keys.size() == 1 && request.keys[0].db == request.db && request.quorums.empty() &&
         spec.quorums == nullptr && !may_publish(spec) && !is_about_all(spec) &&
         !spec.transfers_value && !spec.on_connection_shard;
}

bool may_join_read_prefix(const Request& request) {
  return may_join_prefix(request) && !request.spec->may_write() && !request.spec->on_leader &&
         !follows_links(request);
}

// Reads all keys, validates all but the first, and returns the replies up to and including the
// first key that has changed. The first reply was true in the first round, the unchanged ones
// between the rounds, and the changed key's in the second. So the reads appear to run in order.
PrefixReplies read_prefix(DispatchEnv& origin, std::span<const Request> requests) {
  std::vector<KeyRead> keys;
  keys.reserve(requests.size());
  VersionedReads reads{requests.front()};
  for (const Request& request : requests) {
    reads.keys.push_back(&keys.emplace_back(KeyRead{.key = request.keys[0], .command = &request}));
  }
  ReadResult result = co_await read_versioned(origin, reads);
  if (result.outcome == ReadResult::Outcome::read && keys.size() > 1) {
    reads.validates = true;
    reads.keys.erase(reads.keys.begin());
    result = co_await read_versioned(origin, std::move(reads));
    const auto changed = std::ranges::find_if(keys.begin() + 1, keys.end(), &KeyRead::changed);
    if (result.outcome != ReadResult::Outcome::snapshot && changed != keys.end())
      keys.erase(changed + 1, keys.end());
  }
  std::vector<std::string> replies;
  for (KeyRead& key : keys) {
    if (!result.has_replies() || needs_own_routing(*key.command, key.reply)) break;
    replies.push_back(std::move(key.reply));
  }
  co_return replies;
}

PrefixReplies commit_prefix(DispatchEnv& origin, std::span<const Request> requests,
                            std::shared_ptr<ReplyBudget> budget) {
  return origin.participant().shared().run_prefix(requests, std::move(budget));
}

}  // namespace quorate::redis
