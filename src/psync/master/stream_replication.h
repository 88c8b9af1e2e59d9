// How a stream that has changed is sent (key_commands.h).
#pragma once

#include <cstddef>
#include <optional>
#include <string_view>

#include "quorate/coordinator/values/key_space.h"
#include "quorate/psync/master/key_commands.h"

namespace quorate::redis {

// `name` is that of the copy. With `until`, the copy has all groups and consumers, but only the
// entries and deliveries with lower ids. False: nothing is written, and the stream must be sent as
// a whole.
bool write_stream_changes(KeyCommands& to, std::string_view name, coordinator::KeySpace& space,
                          const coordinator::KeyRef& key, const KeyChanges& changes,
                          std::optional<coordinator::StreamId> until = std::nullopt);

// Adds about `bytes` of the entries and deliveries from the id `from` on to the copy. The piece
// from 0-0 creates the copy, and the last one sets its head. Returns where the next piece begins,
// or nothing after the last one.
std::optional<coordinator::StreamId> write_stream_entries(KeyCommands& to, std::string_view name,
                                                          coordinator::KeySpace& space,
                                                          const coordinator::KeyRef& key,
                                                          coordinator::StreamId from, size_t bytes);

// What RDB 9 leaves out: how many entries a stream had, and how many of them each group has read.
void write_stream_details(KeyCommands& to, coordinator::KeySpace& space,
                          const coordinator::KeyRef& key);

// Whether this id of an element is that of a stream's head, which holds the last id and the counts.
bool is_stream_head(std::string_view element);

}  // namespace quorate::redis
