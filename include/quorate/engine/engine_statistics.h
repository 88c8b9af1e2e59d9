// EngineStatistics has the counters of one shard that INFO shows.
//
// Thread: the shard's. Other threads get copies.
#pragma once

#include <boost/container/small_vector.hpp>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/protocol/table/command.h"

namespace quorate::redis {

// Counts the reads that have found their key and those that have not, by database.
class KeyLookups {
 public:
  struct Counts {
    uint64_t hits = 0, misses = 0;
  };

  void count(uint16_t db, bool is_hit) {
    if (db >= by_database_.size()) [[unlikely]]
      by_database_.resize(size_t{db} + 1);
    ++(is_hit ? by_database_[db].hits : by_database_[db].misses);
  }
  void add(const KeyLookups& other);
  Counts of(uint16_t db) const { return db < by_database_.size() ? by_database_[db] : Counts{}; }
  Counts all() const;

 private:
  boost::container::small_vector<Counts, 16> by_database_;
};

struct EngineStatistics {
  uint64_t commands = 0, forwarded_commands = 0;
  uint64_t peer_commands = 0;  // run for other nodes
  uint64_t spanning_writes = 0, relocated_keys = 0;
  KeyLookups lookups;
  uint64_t input_bytes = 0, output_bytes = 0;
  uint64_t reads = 0, writes = 0;  // on client connections
  uint64_t error_replies = 0;
  uint64_t evicted_clients = 0;  // by maxmemory-clients
  uint64_t query_buffer_disconnections = 0, output_buffer_disconnections = 0;
  uint64_t slow_commands = 0, slow_commands_us = 0, slowest_command_us = 0;  // those of SLOWLOG
  // DYN.PUTs that left siblings, and those that were refused because of siblings-max.
  uint64_t siblings_made = 0, siblings_refused = 0;
  uint64_t commands_per_s = 0, input_bytes_per_s = 0, output_bytes_per_s = 0;  // in the last second
  uint64_t sampled_commands = 0, sampled_input_bytes = 0, sampled_output_bytes = 0;  // a second ago
  // These are indexed by CommandSpec::id.
  std::vector<uint64_t> calls, rejected, failed, took_us;
  std::map<std::string, uint64_t, std::less<>> errors;  // by error code, such as ERR or WRONGTYPE
  std::map<std::string, uint64_t, std::less<>> acl_denials;  // by AclEvent::reason

  // Sets all counters to zero. `command_ids` is CommandTable::id_count().
  void reset(size_t command_ids);
  // Computes the rates. It is called once a second.
  void sample_rates();
  // `text` is an error reply without the leading '-'.
  void count_error(std::string_view text);
  void count_call(const CommandSpec& spec) {
    ++commands;
    ++calls[spec.id];
  }
  // Takes back the count of a blocking command that found nothing and will be run again.
  void uncount_call(const CommandSpec& spec) {
    --commands;
    --calls[spec.id];
  }
};

}  // namespace quorate::redis
