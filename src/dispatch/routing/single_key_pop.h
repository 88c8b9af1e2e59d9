// SingleKeyPop is the single-key form of a pop over several keys, such as `BLPOP a b`
// (CommandSpec::pops_first). It leaves any other request unchanged. Thread: one at a time.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "quorate/dispatch/engine/request.h"
#include "quorate/dispatch/listeners/key_waits.h"
#include "quorate/protocol/resp/reply_writer.h"
#include "quorate/protocol/table/command_table.h"

namespace quorate::redis {

class SingleKeyPop {
 public:
  // The object views `whole`, and `key` is an index into its keys. For a stream, a `from` that is
  // not empty replaces the id from which it is read.
  SingleKeyPop(const Request& whole, size_t key, std::string_view from = {}) : request_(whole) {
    if (!whole.spec->pops_first) return;
    KeyIndexes indexes;
    (void)keys_of(*whole.spec, whole.args, indexes);
    // The ids of the streams follow all keys.
    const size_t ids = reads_streams(*whole.spec) ? indexes.size() : 0;
    // The keys are consecutive arguments.
    const auto is_other_key = [&](size_t i) {
      return i != indexes[key] && i >= indexes.front() && i <= indexes.back();
    };
    for (size_t i = 0; i < whole.args.size(); ++i) {
      const bool other = is_other_key(i) || (ids != 0 && i >= ids && is_other_key(i - ids));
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

inline storage::ElementType awaited_type(const CommandSpec& spec) {
  // XREADGROUP is also woken if the key is removed.
  if (SingleKeyPop::reads_streams(spec) && spec.may_write()) return KeyWaits::kAnyChange;
  return spec.type->tag;
}

inline bool is_null_reply(std::string_view reply) {
  return reply == reply::kNullBulk || reply == reply::kNullArray || reply == reply::kNull3;
}

// Joins the replies of single-stream reads into the reply of a read of several streams.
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
  // The result is empty if no stream had entries or an error.
  std::string joined(const Request& whole) const {
    // Entries that were delivered to a consumer group are not delivered again, so they take
    // precedence over an error.
    const bool delivered = count_ != 0 && whole.spec->may_write();
    if (count_ == 0 || (!error_.empty() && !delivered)) return error_;
    return (whole.protocol == 3 ? '%' : '*') + std::to_string(count_) + "\r\n" + streams_;
  }

 private:
  std::string streams_, error_;
  size_t count_ = 0;
};

}  // namespace quorate::redis
