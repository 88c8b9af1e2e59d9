// SingleKeyPop: of a request that takes from the first of its keys that has something
// (CommandSpec::pops_first) the request for one of these keys alone; any other request as it is.
// Thread: values.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "quorate/dispatch/engine/request.h"
#include "quorate/protocol/resp/reply_writer.h"
#include "quorate/protocol/table/command_table.h"

namespace quorate::redis {

class SingleKeyPop {
 public:
  // Views the whole. `from`: of a stream, where it is read from instead; may be empty.
  SingleKeyPop(const Request& whole, size_t key, std::string_view from = {}) : request_(whole) {
    if (!whole.spec->pops_first) return;
    KeyIndexes indexes;
    (void)keys_of(*whole.spec, whole.args, indexes);
    // The ids of streams stand behind all of them.
    const size_t ids = reads_streams(*whole.spec) ? indexes.size() : 0;
    // Its keys stand in a row.
    const auto of_another = [&](size_t i) {
      return i != indexes[key] && i >= indexes.front() && i <= indexes.back();
    };
    for (size_t i = 0; i < whole.args.size(); ++i) {
      const bool other = of_another(i) || (ids != 0 && i >= ids && of_another(i - ids));
      if (!other) args_.push_back(whole.args[i]);
    }
    if (!from.empty()) args_.back() = from;
    const bool counted = whole.spec->keys[0].find == KeySpec::Find::keynum;
    if (counted) args_[indexes[0] - 1] = "1";
    request_.args = args_;
    request_.keys = whole.keys.subspan(key, 1);
  }
  SingleKeyPop(const SingleKeyPop&) = delete;
  SingleKeyPop& operator=(const SingleKeyPop&) = delete;

  const Request& request() const { return request_; }
  static bool reads_streams(const CommandSpec& spec) {
    return spec.type != nullptr && spec.type->blocking == BlockingKind::read;
  }

 private:
  std::vector<std::string_view> args_;
  Request request_;
};

inline bool is_null_reply(std::string_view reply) {
  return reply == reply::kNullBulk || reply == reply::kNullArray || reply == reply::kNull3;
}

// One reply with what several streams gave, each to a request for it alone.
class StreamReplies {
 public:
  void add(std::string_view reply) {
    if (is_null_reply(reply)) return;
    if (reply.starts_with('-')) {
      if (error_.empty()) error_ = reply;
      return;
    }
    streams_ += reply.substr(reply.find('\n') + 1);
    ++count_;
  }
  // Empty: nothing.
  std::string joined(const Request& whole) const {
    // What was delivered to a group comes only once.
    const bool delivered = count_ != 0 && whole.spec->may_write();
    if (count_ == 0 || (!error_.empty() && !delivered)) return error_;
    return (whole.protocol == 3 ? '%' : '*') + std::to_string(count_) + "\r\n" + streams_;
  }

 private:
  std::string streams_, error_;
  size_t count_ = 0;
};

}  // namespace quorate::redis
