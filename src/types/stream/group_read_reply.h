// GroupReadReply builds the reply of XREADGROUP stream by stream, and keeps track of what
// MAXCOUNT and MAXSIZE leave. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "quorate/engine/command_context.h"
#include "quorate/engine/stream_read.h"
#include "quorate/protocol/resp/output_buffer.h"
#include "quorate/protocol/resp/reply_writer.h"

#include "types/command_parts.h"

namespace quorate::redis {

class GroupReadReply {
 public:
  GroupReadReply(CommandContext& context, const StreamReadBudget& budget)
      : reply_(context.reply), budget_(budget), writer_(entries_, reply_.resp3() ? 3 : 2) {}
  GroupReadReply(const GroupReadReply&) = delete;
  GroupReadReply& operator=(const GroupReadReply&) = delete;

  // Returns what the streams that have ended leave for the others.
  const StreamReadBudget& budget() const { return budget_; }

  // Returns the writer for the entries of the current stream.
  ReplyWriter& entries() { return writer_; }
  // Whether MAXSIZE allows the current stream another entry.
  bool has_room() const { return entries_.size() < budget_.bytes; }
  // Adds the current stream, for which `count` entries have been written, to the reply.
  void end_stream(std::string_view key, uint64_t count) {
    const size_t before = streams_.size();
    ReplyWriter stream(streams_, reply_.resp3() ? 3 : 2);
    if (!reply_.resp3()) stream.array(2);
    stream.bulk(key);
    stream.array(count);
    stream.raw(entries_.view());
    entries_.truncate(0);
    budget_.spend(count, streams_.size() - before);
    ++count_;
  }

  void finish() {
    if (count_ == 0) return reply_.null_array();
    reply_map_or_array(reply_, count_);
    reply_.raw(streams_.view());
  }

 private:
  ReplyWriter& reply_;
  StreamReadBudget budget_;
  OutputBuffer entries_, streams_;
  ReplyWriter writer_;
  size_t count_ = 0;
};

}  // namespace quorate::redis
