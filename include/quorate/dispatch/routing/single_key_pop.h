// SingleKeyPop is the single-key form of a pop over several keys, such as `BLPOP a b`
// (CommandSpec::pops_first). It leaves any other request unchanged. Thread: one at a time.
#pragma once

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/dispatch/listeners/key_waits.h"
#include "quorate/engine/request.h"
#include "quorate/engine/stream_read.h"
#include "quorate/object/counter.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/protocol/resp/reply_writer.h"
#include "quorate/protocol/table/command_table.h"

namespace quorate::redis {

class SingleKeyPop {
 public:
  // The object views `whole`, and `key` is an index into its keys. For a stream, a `from` that is
  // not empty replaces the id from which it is read, and `left` replaces MAXCOUNT and MAXSIZE.
  SingleKeyPop(const Request& whole, size_t key, std::string_view from = {},
               const StreamReadBudget& left = {})
      : request_(whole) {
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
    if (left.is_limited()) limit_to(left, whole);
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
  // Limits the read to what is left of MAXCOUNT and MAXSIZE, by options that override the earlier
  // ones. If nothing is left, one entry is still read, to detect an error of the stream.
  void limit_to(const StreamReadBudget& left, const Request& whole) {
    const auto options = parse_stream_read(whole.args, whole.spec->may_write());
    if (!options) return;
    constexpr uint64_t kMost = INT64_MAX;
    const uint64_t entries = std::clamp<uint64_t>(std::min(left.entries, options->count), 1, kMost);
    entries_ = std::to_string(entries);
    bytes_ = std::to_string(std::clamp<uint64_t>(left.bytes, 1, kMost));
    const std::string_view words[] = {"COUNT", entries_, "MAXCOUNT", entries_, "MAXSIZE", bytes_};
    constexpr int kStreamsKeyAndId = 3;
    args_.insert(args_.end() - kStreamsKeyAndId, std::begin(words), std::end(words));
  }

  std::string entries_, bytes_;
  std::vector<std::string_view> args_;
  Request request_;
};

inline storage::ElementType awaited_type(const CommandSpec& spec) {
  // XREADGROUP waits for any change, because it must also be woken if the key is removed.
  if (SingleKeyPop::reads_streams(spec) && spec.may_write()) return KeyWaits::kAnyChange;
  return spec.type->tag;
}

// Returns how many elements the key must have for the blocking request to take any.
inline uint64_t awaited_elements(const Request& request) {
  constexpr size_t kSelector = 6;  // of BLMOVEM
  const Args args = request.args;
  const bool is_exact = request.spec->code == CommandCode::blmovem && args.size() > kSelector + 1 &&
                        same_name(args[kSelector], "EXACTLY");
  if (!is_exact) return 1;
  const int64_t count = object::parse_integer(args[kSelector + 1]).value_or(1);
  return static_cast<uint64_t>(std::max<int64_t>(count, 1));
}

inline bool is_null_reply(std::string_view reply) {
  return reply == reply::kNullBulk || reply == reply::kNullArray || reply == reply::kNull3;
}

// Joins the replies of single-stream reads into the reply of a read of several streams. With
// MAXCOUNT or MAXSIZE, the streams must be read one after the other, each within budget().
class StreamReplies {
 public:
  explicit StreamReplies(const Request& whole)
      : is_of_group_(whole.spec->may_write()), is_resp3_(whole.protocol == 3) {
    if (!SingleKeyPop::reads_streams(*whole.spec)) return;
    if (const auto options = parse_stream_read(whole.args, is_of_group_)) budget_ = options->budget;
  }

  const StreamReadBudget& budget() const { return budget_; }
  size_t bytes() const { return streams_.size(); }
  // Whether XREADGROUP has reached its limit. Reading more streams would mark entries as delivered.
  bool is_complete() const { return is_of_group_ && budget_.is_spent(); }
  void add(std::string_view reply) {
    if (is_null_reply(reply)) return;
    if (reply.starts_with('-')) {
      if (error_.empty()) error_ = reply;
      return;
    }
    if (budget_.is_spent()) return;
    const std::string_view stream = reply.substr(reply.find('\n') + 1);
    if (budget_.is_limited()) budget_.spend(entries_in(stream), stream.size());
    streams_ += stream;
    ++count_;
  }
  // The result is empty if no stream had entries or an error.
  std::string joined() const {
    // If entries were delivered to a consumer group, they are returned instead of an error of
    // another stream, because they would not be delivered again.
    const bool delivered = count_ != 0 && is_of_group_;
    if (count_ == 0 || (!error_.empty() && !delivered)) return error_;
    return (is_resp3_ ? '%' : '*') + std::to_string(count_) + "\r\n" + streams_;
  }

 private:
  uint64_t entries_in(std::string_view stream) const {
    ReplyReader in(stream);
    if (!is_resp3_) in.number('*');
    in.bulk();
    return in.number('*');
  }

  bool is_of_group_, is_resp3_;
  StreamReadBudget budget_;
  std::string streams_, error_;
  size_t count_ = 0;
};

}  // namespace quorate::redis
