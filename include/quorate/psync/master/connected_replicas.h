// Readers: the servers and tools that replicate this node, and how far each has read the stream.
//
// A reader first gets a copy of all keys, then the stream from where that began. It is sent one
// piece at a time, the next one when its connection has taken the last: what it has not read yet
// waits in the log, once for all readers. One that stays behind by more than
// client-output-buffer-limit allows is disconnected.
//
// Thread: that of shard 0. Connections may belong to any shard.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/engine/replication_stream_stats.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/psync/master/replication_backlog.h"
#include "quorate/runtime/files.h"

namespace quorate::redis {

// A client that has sent SYNC or PSYNC.
struct NewReader {
  uint64_t client = 0;
  unsigned shard = 0;  // its connection's
  std::string address = {};
  uint16_t port = 0;                             // where it listens, as it says
  std::string replication_id = {};               // of the stream that it has read before, if any
  uint64_t offset = 0;                           // the next byte that it wants
  bool early = false;                            // SYNC: it is told neither id nor offset
  std::function<void(std::string)> answer = {};  // may be called on any thread, once
};

// Pieces of a file, until its end (Session::send_from).
class FilePieces {
 public:
  // `sent` is told whether all was read.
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
  // `advanced` is called when a reader has taken more of the stream.
  ConnectedReplicas(ShardEngine& engine, ReplicationBacklog& log, std::function<void()> advanced)
      : engine_(engine), log_(log), advanced_(std::move(advanced)) {}

  bool empty() const { return readers_.empty(); }
  // It gets no more than signs of life until send_copy() or send_stream().
  void add(const NewReader& reader);
  void left(uint64_t client) { readers_.erase(client); }
  void close(uint64_t client);
  void close_all();

  // The copy, then the stream from that offset on.
  void send_copy(uint64_t client, std::shared_ptr<runtime::File> copy);
  void begin_at(uint64_t client, uint64_t offset);
  void send_stream(uint64_t client);

  // More has come to the log.
  void send_news();
  void acknowledged(uint64_t client, uint64_t offset);
  void each_second();
  // What must stay in the log.
  uint64_t first_needed() const;
  std::vector<ReplicationStreamStats::Reader> stats() const;

 private:
  using Stage = ReplicationStreamStats::Reader::Stage;
  struct Reader {
    unsigned shard;
    std::string address;
    uint16_t port;
    Stage stage = Stage::waits;
    uint64_t next = UINT64_MAX;  // offset of what it has not been sent
    bool sending = false;
    uint64_t acknowledged = 0, heard_us = 0;
    uint64_t behind_since_us = 0;  // beyond the soft limit
  };

  void send(uint64_t client, Reader& reader);
  bool stays_behind(Reader& reader) const;
  uint64_t now_us() const { return engine_.loop().clock().monotonic_us(); }
  // Runs `work` with the client's session, if there still is one, on its thread.
  void with_session(uint64_t client, unsigned shard, std::function<void(Session&)> work);

  ShardEngine& engine_;
  ReplicationBacklog& log_;
  const std::function<void()> advanced_;
  std::map<uint64_t, Reader> readers_;  // by client
};

}  // namespace quorate::redis
