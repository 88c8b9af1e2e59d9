// SplitRequest splits a request with several keys, such as MGET, into parts of one key each, so
// that each part can run on the shard that owns its key.
//
// The replies of the parts are combined as CommandSpec::combine specifies. If a part fails, its
// error is the reply, and other parts may have taken effect. Thread: the connection's shard.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/engine/request.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/resp/reply_sink.h"
#include "quorate/protocol/table/command_table.h"

namespace quorate::redis {

class ShardEnv;

// Routes each key of a request separately. The request is then not atomic.
using RunPerKey =
    std::function<void(const Request& request, std::shared_ptr<ReplySink> reply_sink)>;

// Builds the reply to a request with several keys from the replies for each key, in their order.
class CombinedReply {
 public:
  CombinedReply(Combine how, size_t keys);
  void add(std::string_view reply);
  std::string finish() &&;

 private:
  const Combine how_;
  std::string text_;  // the array so far, or the first error
  int64_t sum_ = 0;
};

class SplitRequest {
 public:
  // Whether the command can be split and has the right number of arguments for each key. If the
  // number is wrong, the command runs whole and its handler reports the error.
  static bool divides(const Request& request);
  // Whether the request must be split and lose its atomicity. That is so if its connection has
  // lower quorums than the cluster, if it is a read that needs a quorum read, or if a key has
  // stand-ins (the fallback nodes of a sloppy quorum).
  static bool must_run_per_key(ShardEnv& env, const Request& request);
  // Whether a later attempt may succeed after this error. That includes -NOQUORUM for keys with a
  // sloppy quorum, which get fallback nodes as soon as the failure of their replicas is detected.
  static bool may_retry(ShardEnv& env, const Request& request, ErrorCode code);
  // Splits the request by key. `reply_sink` gets the combined reply. REQUIRES: divides(request),
  // and the request's arguments and keys stay valid until the last part() has been used.
  SplitRequest(const ShardEnv& env, const Request& request, std::shared_ptr<ReplySink> reply_sink);

  size_t size() const { return request_.keys.size(); }
  // The request for the i-th key. It is valid until the next call.
  Request part(size_t i);
  std::shared_ptr<ReplySink> sink(size_t i) { return parts_->sink(i); }

 private:
  const Request request_;
  const CommandSpec* part_spec_;
  std::vector<std::string_view> part_args_;
  std::shared_ptr<ReplyParts> parts_;
};

}  // namespace quorate::redis
