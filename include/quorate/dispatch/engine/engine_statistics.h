// EngineStatistics: what a ShardEngine counts, for INFO. Thread: the shard's; others get copies.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/protocol/table/command.h"

namespace quorate::redis {

struct EngineStatistics {
  uint64_t commands = 0, forwarded_commands = 0;
  uint64_t peer_commands = 0;  // run for other nodes
  uint64_t keyspace_hits = 0, keyspace_misses = 0;
  uint64_t input_bytes = 0, output_bytes = 0;
  uint64_t reads = 0, writes = 0;  // of connections
  uint64_t error_replies = 0;
  uint64_t evicted_clients = 0;  // by maxmemory-clients
  uint64_t query_buffer_disconnections = 0, output_buffer_disconnections = 0;
  uint64_t siblings_made = 0, siblings_refused = 0;  // DYN.PUTs that left some; beyond siblings-max
  uint64_t commands_per_s = 0, input_bytes_per_s = 0, output_bytes_per_s = 0;  // of the last second
  // By CommandSpec::id.
  std::vector<uint64_t> calls, rejected, failed, took_us;
  std::map<std::string, uint64_t, std::less<>> errors;  // by their code: ERR, WRONGTYPE

  // Of a reply, without its sign.
  void count_error(std::string_view text);
  // A command has found nothing and will be run again.
  void uncount_call(const CommandSpec& spec) {
    --commands;
    --calls[spec.id];
  }
};

}  // namespace quorate::redis
