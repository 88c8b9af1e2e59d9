// ServerControl is the interface through which commands reach the process as a whole: its settings,
// its statistics, saves, loads and shutdown.
//
// The server module implements it. Thread: executor() is the control thread. settings(), cluster(),
// events(), samples() and the functions that stop, save or load may be called only there; the
// others from any thread. Units: bytes, Unix ms.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "quorate/engine/cluster_admin.h"
#include "quorate/engine/settings.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/events.h"
#include "quorate/runtime/executor.h"
#include "quorate/runtime/files.h"

namespace quorate::redis {

class SampleHistory;

// The information that does not change while the server runs.
struct ServerInfo {
  std::string version;        // Quorate's own
  std::string redis_version;  // the version that it reports to clients
  std::string node_id;        // 40 hex digits
  std::string run_id;         // 40 hex digits, new at each start
  std::string executable, config_file, data_directory, build;
  uint64_t started_ms = 0;
  int process_id = 0;
  uint16_t tcp_port = 0;
  bool cluster_enabled = false;  // Even a single node presents itself as a cluster.
  bool hides_cluster = false;    // Even a member of a cluster presents itself as a single node.
  bool is_persistent = true;
  unsigned threads = 1;
  uint64_t recovered_keys = 0;
  uint64_t recovery_ms = 0;
  uint64_t startup_bytes = 0;  // allocated before there were keys
};

struct MemoryStats {
  uint64_t allocated = 0;  // by the program
  uint64_t resident = 0;   // the resident set size
  uint64_t peak = 0;       // of `allocated`
  uint64_t active = 0;     // the allocator's pages that are in use
  uint64_t mapped = 0;     // all of the allocator's pages
  uint64_t limit = 0;      // maxmemory
  std::string policy;
  uint64_t container_limit = 0;  // It is the cgroup's limit, or 0 if there is none.
  uint64_t derived_limit = 0;    // applies instead of maxmemory, and only moves keys to disk
};

struct CpuStats {
  double system_s = 0, user_s = 0;
  unsigned usable_cores = 1;
};

struct ConnectionStats {
  uint64_t connected = 0, received = 0, rejected = 0, limit = 0;
};

// The statistics of SAVE and BGSAVE since the start.
struct DumpStats {
  uint64_t changes = 0;   // of keys and elements, since the last save began
  uint64_t began_ms = 0;  // of the current save; 0 if there is none
  bool failed = false;    // The last save has failed.
  uint64_t saved_ms = 0;  // the end of the last successful save, or 0
  uint64_t saves = 0;
  uint64_t last_ms = 0;  // the duration of that save
};

// The progress of the current load.
struct LoadingStats {
  uint64_t began_ms = 0;  // 0 if no load is under way
  uint64_t loaded_bytes = 0, all_bytes = 0;
  uint64_t rdb_keys = 0;  // loaded from an RDB file; stays after the load
};

// Whether the cluster uses the credentials of this node's configuration (docs/operating/users.md).
struct CredentialStats {
  enum class State : uint8_t {
    in_force,
    changed,    // The cluster has changed them, or has further users.
    withdrawn,  // The node was started with a value that the cluster has replaced.
  };
  State password = State::in_force, users = State::in_force;
};

// Says who will read an RDB file. A Redis replica gets a file that every Redis since 5.0 can read,
// and the rest as commands (psync/master).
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
  virtual CredentialStats credentials() const { return {}; }
  // Stops the server; connections are closed.
  virtual void shutdown() = 0;
  // Whether a plain SHUTDOWN or a signal saves all keys first.
  virtual bool saves_at_end() const = 0;
  // Waits for any current save, saves all keys and stops the server. If the save fails, it calls
  // `refused` and the server goes on.
  virtual void save_and_shutdown(std::move_only_function<void()> refused) = 0;
  virtual LoadingStats loading() const = 0;
  virtual DumpStats dump() const = 0;
  // Begins to write all keys to an RDB file, and calls `ended` on the control thread. Returns false
  // if a save is already under way.
  virtual bool save_dump(std::move_only_function<void(runtime::Status)> ended) = 0;
  // Like save_dump(), but calls `begun` as soon as no later write can be in the file, or with the
  // error that has prevented that. The save fails if it loses its snapshot.
  virtual bool save_in_background(std::move_only_function<void(runtime::Status)> begun) = 0;
  // make_dump() writes all keys to a temporary RDB file and passes it to `made`. Such files are
  // written one after the other.
  using DumpMade = std::move_only_function<void(runtime::Result<std::shared_ptr<runtime::File>>)>;
  virtual void make_dump(DumpFor purpose, DumpMade made) = 0;
  // Replaces all keys by those of the RDB files with these names in the data directory, and calls
  // `ended` on the control thread. After an error nothing has changed, unless the error says so.
  virtual void load_dump(const std::vector<std::string>& names,
                         std::move_only_function<void(runtime::Status)> ended) = 0;
  // Stores a part of the RDB file upload-<id>.rdb in the data directory, for a later load_dump().
  virtual runtime::Status upload_dump(uint64_t id, uint64_t offset, const std::string& bytes) = 0;
  // Returns the newest events of the cluster, the newest first.
  virtual std::vector<runtime::Event> events(size_t count) const = 0;
  virtual const SampleHistory& samples() const = 0;
  // Reports that a client's connection has closed.
  virtual void connection_closed() = 0;
};

}  // namespace quorate::redis
