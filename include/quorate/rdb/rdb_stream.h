// Reads and writes the RDB encodings of streams: listpacks of entries, followed by the metadata of
// the stream and its consumer groups. Thread: any. Source: Redis 7.2 rdb.c, t_stream.c.
#pragma once

#include <cstdint>
#include <span>

#include "quorate/rdb/rdb_input.h"
#include "quorate/rdb/rdb_output.h"
#include "quorate/rdb/rdb_value.h"

namespace quorate::redis {

// Reads what follows the encoding byte. If it is malformed, input.ok() becomes false. The result
// lacks the entries that `visitor` has removed meanwhile. REQUIRES: `encoding` is one for streams.
StreamValue read_stream(RdbInput& input, RdbEncoding encoding, RdbVisitor* visitor = nullptr);

// Writes what follows the encoding byte. REQUIRES: `encoding` is one of stream_1 to stream_5.
void write_stream(RdbOutput& output, const StreamValue& stream,
                  RdbEncoding encoding = RdbEncoding::stream_2);

// A stream that is written in pieces consists of the number of listpacks, the listpacks, and its
// end. write_listpacks() returns how many it wrote. write_stream_end() ignores `stream.entries`.
uint64_t write_listpacks(RdbOutput& output, std::span<const StreamEntry> entries);
void write_stream_end(RdbOutput& output, const StreamValue& stream, uint64_t length,
                      StreamId first_id, RdbEncoding encoding);

// Whether this is no real consumer, but the owner of the pending entries that XNACK has released.
// They have the order of their releases in place of a delivery time.
inline bool holds_released_entries(const StreamConsumer& consumer) {
  return consumer.name.empty() && consumer.seen_ms == 0;
}

}  // namespace quorate::redis
