// ConnectedReplicas tracks the Redis replicas and tools that replicate this node, and writes the
// RDB file and the replication stream to their connections.
//
// After a full resynchronisation a replica gets the stream from the offset at which that began. It
// is sent one block at a time, the next one when its connection has accepted the last. Unsent bytes
// stay in the backlog, which all replicas share. A replica that lags by more than
// client-output-buffer-limit allows is disconnected.
//
// Thread: that of shard 0. Connections may belong to any shard.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/engine/replication_stream_stats.h"
#include "quorate/engine/shard_env.h"
#include "quorate/engine/sharded.h"
#include "quorate/psync/master/replication_backlog.h"
#include "quorate/runtime/files.h"

namespace quorate::redis {

class Session;
class SessionTable;

// A client that has sent SYNC or PSYNC.
struct NewReplica {
  uint64_t client = 0;
  unsigned shard = 0;  // its connection's
  std::string address = {};
  uint16_t port = 0;                // From REPLCONF listening-port.
  std::string replication_id = {};  // The ID of the stream that it replicated before, if any.
  uint64_t offset = 0;              // The offset of the next byte that it needs.
  bool legacy_sync = false;         // It has sent SYNC, whose reply has neither ID nor offset.
  bool is_backup = false;           // It keeps its earlier copies (PSYNC id offset BACKUP).
  // Sends the reply. It is called once, on any thread.
  std::function<void(std::string)> send_reply = {};

  // Whether it serves the keys to clients. A tool does not, and announces no port.
  bool is_server() const { return port != 0; }
};

// A source for Connection::send_from that reads a file piece by piece.
class FilePieces {
 public:
  // Called at the end, with whether the whole file could be read.
  using Sent = std::function<void(bool whole)>;
  FilePieces(std::shared_ptr<runtime::File> file, uint64_t bytes, Sent sent)
      : file_(std::move(file)), bytes_(bytes), sent_(std::move(sent)) {}

  bool operator()(OutputBuffer& out);

 private:
  std::shared_ptr<runtime::File> file_;
  uint64_t bytes_;
  Sent sent_;
  uint64_t offset_ = 0;
};

class ConnectedReplicas {
 public:
  // `advanced` is called when a replica's connection has accepted more of the stream.
  ConnectedReplicas(ShardEnv& env, Sharded<SessionTable> sessions, ReplicationBacklog& backlog,
                    std::function<void()> advanced)
      : env_(env), sessions_(sessions), backlog_(backlog), advanced_(std::move(advanced)) {}

  bool empty() const { return replicas_.empty(); }
  bool contains(uint64_t client) const { return replicas_.contains(client); }
  // See NewReplica::is_server().
  bool has_server() const;
  // Registers a replica. It gets only keepalive newlines until send_rdb() or send_stream().
  void add(const NewReplica& replica);
  void left(uint64_t client);
  void close(uint64_t client);
  void close_all();

  // Sends the RDB file, and then the stream from the offset that begin_at() has set.
  void send_rdb(uint64_t client, std::shared_ptr<runtime::File> rdb);
  // The replica gets `prefix`, which must outlive it, ahead of the stream.
  void begin_at(uint64_t client, uint64_t offset, std::string_view prefix = {});
  void send_stream(uint64_t client);

  // Sends what has been appended to the backlog.
  void send_appended();
  void acknowledged(uint64_t client, uint64_t offset);
  void each_second();
  // The lowest offset that some replica still needs, or UINT64_MAX if there is none.
  uint64_t first_needed() const;
  std::vector<ReplicationStreamStats::Reader> stats() const;

 private:
  using Stage = ReplicationStreamStats::Reader::Stage;
  struct Replica {
    unsigned shard;
    std::string address;
    uint16_t port;
    Stage stage = Stage::waits;
    uint64_t next = UINT64_MAX;  // The offset of the next byte to send.
    std::string_view prefix = {};
    bool sending = false;
    uint64_t acknowledged = 0, last_ack_us = 0;
    uint64_t behind_since_us = 0;  // When it exceeded the soft limit; 0 while it is below.
  };

  void send(uint64_t client, Replica& replica);
  // Tells the shards how many replicas count for min-replicas-to-write, if that has changed.
  void count_good();
  bool exceeds_output_limit(Replica& replica) const;
  uint64_t now_us() const { return env_.loop().clock().monotonic_us(); }
  // Runs `work` on the thread of the client's session, unless the session has ended.
  void with_session(uint64_t client, unsigned shard, std::function<void(Session&)> work);

  ShardEnv& env_;
  const Sharded<SessionTable> sessions_;
  ReplicationBacklog& backlog_;
  const std::function<void()> advanced_;
  std::map<uint64_t, Replica> replicas_;  // by client ID
  size_t good_ = 0;
};

}  // namespace quorate::redis
