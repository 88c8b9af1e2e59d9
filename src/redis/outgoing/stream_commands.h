// How a stream that has changed is sent (key_commands.h).
#pragma once

#include "quorate/coordinator/values/key_space.h"

#include "redis/outgoing/key_commands.h"

namespace quorate::redis {

// False: nothing is written, and the stream must be sent as a whole.
bool write_stream_changes(KeyCommands& to, coordinator::KeySpace& space,
                          const coordinator::KeyRef& key, const KeyChanges& changes);

// What RDB 9 leaves out: how many entries a stream had, and how many of them each group has read.
void write_stream_details(KeyCommands& to, coordinator::KeySpace& space,
                          const coordinator::KeyRef& key);

// Whether this id of an element is that of a stream's head, which holds the last id and the counts.
bool is_stream_head(std::string_view element);

}  // namespace quorate::redis
