// ServerControl: what commands may ask of the process as a whole.
//
// Implemented by the server room. Thread: executor() is the control thread; settings(),
// cluster() and all that stops or saves are for that thread only; everything else is safe from any.
// Units: bytes, Unix ms.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "quorate/dispatch/engine/cluster_admin.h"
#include "quorate/dispatch/engine/settings.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/executor.h"
#include "quorate/runtime/files.h"

namespace quorate::redis {

// Facts that do not change while the server runs.
struct ServerInfo {
  std::string version;        // Quorate's own
  std::string redis_version;  // the one it answers for
  std::string node_id;        // 40 hex digits
  std::string run_id;         // 40 hex digits, new at each start
  std::string executable, config_file, data_directory, build;
  uint64_t started_ms = 0;
  int process_id = 0;
  uint16_t tcp_port = 0;
  bool cluster_enabled = false;  // to be taken for a cluster by clients also when it is alone
  unsigned threads = 1;
  uint64_t recovered_keys = 0;
  uint64_t recovery_ms = 0;
  uint64_t startup_bytes = 0;  // allocated before there were keys
};

struct MemoryStats {
  uint64_t allocated = 0;  // what the program holds
  uint64_t resident = 0;   // what the process holds of the system
  uint64_t peak = 0;       // of `allocated`
  uint64_t active = 0;     // the allocator's pages with something in them
  uint64_t mapped = 0;     // all that the allocator holds
  uint64_t limit = 0;      // maxmemory
  std::string policy;
};

struct CpuStats {
  double system_s = 0, user_s = 0;
};

struct ConnectionStats {
  uint64_t connected = 0, received = 0, rejected = 0, limit = 0;
};

// Saves of all keys to an RDB file, since the start.
struct DumpStats {
  uint64_t changes = 0;   // since the last one began, of keys and elements
  uint64_t began_ms = 0;  // the one that is under way; 0: none is
  bool failed = false;    // the last one
  uint64_t saved_ms = 0;  // when the last one had ended that did not fail; 0: none has
  uint64_t saves = 0;
  uint64_t last_ms = 0;  // how long that one took
};

// The keys that the server starts with, while they are loaded.
struct LoadingStats {
  uint64_t began_ms = 0;  // 0: they are there
  uint64_t loaded_bytes = 0, all_bytes = 0;
  uint64_t rdb_keys = 0;  // that came from an RDB file; also afterwards
};

// The reader of an RDB file: a server that replicates this node gets what every Redis since 5.0 can
// read, and the rest as commands (redis/outgoing).
enum class DumpFor : uint8_t { tool, replica };

class ServerControl {
 public:
  virtual ~ServerControl() = default;
  virtual runtime::Executor& executor() = 0;
  virtual Settings& settings() = 0;
  virtual ClusterAdmin& cluster() = 0;
  virtual const ServerInfo& info() const = 0;
  virtual MemoryStats memory() const = 0;
  virtual CpuStats cpu() const = 0;
  virtual ConnectionStats connections() const = 0;
  // Stops the server; connections are closed.
  virtual void shutdown() = 0;
  // Whether a server that is told to stop, and no more, saves all keys first.
  virtual bool saves_at_end() const = 0;
  // Saves them, after a save that is under way, then stops the server. `refused`: they could not be
  // saved, and it goes on.
  virtual void save_and_shutdown(std::move_only_function<void()> refused) = 0;
  virtual LoadingStats loading() const = 0;
  virtual DumpStats dump() const = 0;
  // Begins to write all keys to an RDB file, unless that is under way: then it returns false.
  // `ended` is called on the control thread.
  virtual bool save_dump(std::move_only_function<void(runtime::Status)> ended) = 0;
  // Writes all keys to an RDB file of its own, once no other one is under way: `made` is given it.
  using DumpMade = std::move_only_function<void(runtime::Result<std::shared_ptr<runtime::File>>)>;
  virtual void make_dump(DumpFor whom, DumpMade made) = 0;
  // Replaces all keys by those of an RDB file of that name in the data directory. `ended` is called
  // on the control thread. The error: nothing has changed, unless it says so.
  virtual void load_dump(const std::string& name,
                         std::move_only_function<void(runtime::Status)> ended) = 0;
  // A connection of some shard has ended.
  virtual void connection_closed() = 0;
};

}  // namespace quorate::redis
