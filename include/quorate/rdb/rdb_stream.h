// Streams as RDB serialises them: listpacks of entries, then what the stream and its groups know.
// Thread: any. Source: Redis 7.2 rdb.c, t_stream.c.
#pragma once

#include <cstdint>
#include <span>

#include "quorate/rdb/rdb_input.h"
#include "quorate/rdb/rdb_output.h"
#include "quorate/rdb/rdb_value.h"

namespace quorate::redis {

// What follows the byte that says `encoding`, one of those of streams. input.ok() is false if
// it is malformed. The result lacks the entries that `visitor` has taken meanwhile.
StreamValue read_stream(RdbInput& input, RdbEncoding encoding, RdbVisitor* visitor = nullptr);

// The same for stream_1, stream_2 or stream_3.
void write_stream(RdbOutput& output, const StreamValue& stream,
                  RdbEncoding encoding = RdbEncoding::stream_2);

// A stream in pieces is the number of all its listpacks, these, and its end. The first returns how
// many listpacks it wrote; the second ignores `stream.entries`.
uint64_t write_listpacks(RdbOutput& output, std::span<const StreamEntry> entries);
void write_stream_end(RdbOutput& output, const StreamValue& stream, uint64_t length,
                      StreamId first_id, RdbEncoding encoding);

}  // namespace quorate::redis
