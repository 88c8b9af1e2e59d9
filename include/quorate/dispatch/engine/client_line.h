// A client as CLIENT LIST shows it. Thread: the shard's.
#pragma once

#include <cstdint>
#include <string>

namespace quorate::redis {

class ShardEngine;

// Without the line's end. Empty if the shard has no such client.
std::string client_line(const ShardEngine& engine, uint64_t client_id);

}  // namespace quorate::redis
