// SplitRequest: a request over several keys as requests of one key each, which run where their keys
// are at home.
//
// The replies of the parts are put together as CommandSpec::combine says. If a part fails, its
// error is the reply, and other parts may have been done. Thread: the connection's shard.
#pragma once

#include <memory>
#include <string_view>
#include <vector>

#include "quorate/redis/engine/request.h"
#include "quorate/redis/table/command_table.h"

#include "redis/resp/reply_sink.h"

namespace quorate::redis {

class ShardEngine;

class SplitRequest {
 public:
  // Whether the command can be divided, and its arguments are so many for each key; else its
  // function says what is wrong with them.
  static bool divides(const Request& request);
  // `whole` gets the reply. What the request views must stay until the last part() is used.
  // REQUIRES: divides(request).
  SplitRequest(const ShardEngine& engine, const Request& request, std::shared_ptr<ReplySink> whole);

  size_t size() const { return request_.keys.size(); }
  // Valid until the next call.
  Request part(size_t i);
  std::shared_ptr<ReplySink> sink(size_t i) { return parts_->sink(i); }

 private:
  const Request request_;
  const CommandSpec* part_spec_;
  std::vector<std::string_view> part_args_;
  std::shared_ptr<ReplyParts> parts_;
};

}  // namespace quorate::redis
