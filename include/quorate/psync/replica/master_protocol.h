// MasterProtocol is the replica's end of the replication protocol, as a state machine without I/O.
// It performs the handshake and splits the master's bytes into the RDB file and the stream.
//
//   replica                                master
//   AUTH, PING, REPLCONF …  ────────────>  <────────────  +OK, +PONG
//   INFO server             ────────────>  <────────────  its mode, or an error
//   HELLO, after that error ────────────>  <────────────  its mode, or an error
//   PSYNC id offset         ────────────>  <────────────  +CONTINUE, the stream
//                                   or     <────────────  +FULLRESYNC id offset, an RDB file
//   REPLCONF ACK offset     ────────────>  <────────────  then the stream
//
// Errors: a refusal or a malformed reply ends the protocol with a one-line error, which has the
// code of the master's error reply. Source: Redis 7.2 replication.c. Thread: that of the
// connection.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/protocol/resp/credentials.h"
#include "quorate/psync/replica/stream_position.h"
#include "quorate/rdb/server_kind.h"
#include "quorate/runtime/error.h"

namespace quorate::redis {

class MasterProtocol {
 public:
  // The views that a listener gets are valid only during the call.
  class Listener {
   public:
    virtual ~Listener() = default;
    // The master is a node of a Redis Cluster.
    virtual void on_cluster_node() {}
    // A full resynchronisation begins: the master sends an RDB file and then the stream from
    // `position`. `bytes` is the size of the file, which is unknown in a diskless transfer.
    virtual void on_rdb_begin(const StreamPosition& position, std::optional<uint64_t> bytes) = 0;
    virtual void on_rdb_bytes(std::string_view rdb) = 0;
    virtual void on_rdb_end() = 0;
    // The master continues the stream at the requested position, under this replication ID.
    virtual void on_partial_resync(const std::string& replication_id) = 0;
    virtual void on_stream_bytes(std::string_view bytes) = 0;
  };
  struct Introduction {
    Credentials credentials;  // Without a password, no AUTH is sent.
    uint16_t port = 0;        // this node's client port
    bool is_backup = false;   // Quorate then sends a full copy even while keys are left out.
  };

  // `from` is the position for a partial resynchronisation. Without it a full one is requested.
  MasterProtocol(const Introduction& introduction, std::optional<StreamPosition> from,
                 Listener& listener);

  // Valid once the listener has been told that the RDB file or the stream begins.
  ServerKind master_kind() const { return master_kind_; }
  // Returns the bytes that must be sent to the master, and clears them.
  std::string take_output() { return std::exchange(output_, {}); }
  // Processes bytes from the master. After an error it must not be called again.
  runtime::Status receive(std::string_view bytes);
  // Queues REPLCONF ACK. REQUIRES: the master has continued the stream, or has sent the whole RDB
  // file.
  void acknowledge(uint64_t offset);
  // Ends all calls of the listener, which may call this.
  void stop() { stopped_ = true; }

 private:
  enum class Stage : uint8_t {
    handshake,
    info,
    hello,
    psync,
    rdb_header,
    rdb_sized,
    rdb_marked,
    stream
  };

  struct HandshakeStep {
    enum class Kind : uint8_t { auth, ping, replconf };

    Kind kind = Kind::ping;
    std::string command = {};  // encoded in RESP
  };

  static constexpr size_t kLineBytesMax = 4096, kModeReplyBytesMax = size_t{64} << 10;

  void send_next();
  runtime::Status on_line(std::string_view line);
  runtime::Status on_handshake_reply(std::string_view line);
  runtime::Status read_mode(std::string_view& bytes);
  void send_psync();
  runtime::Status on_psync_reply(std::string_view line);
  runtime::Status on_rdb_header(std::string_view line);
  void read_marked_rdb(std::string_view bytes);
  void end_rdb();

  Listener& listener_;
  const std::optional<StreamPosition> from_;
  const bool is_backup_;
  // The commands of the handshake, which are sent one at a time.
  std::vector<HandshakeStep> handshake_;
  size_t handshake_step_ = 0;
  Stage stage_ = Stage::handshake;
  std::string output_;
  std::string line_;  // The incomplete line or reply received so far.
  ServerKind master_kind_ = ServerKind::redis;
  bool stopped_ = false;
  StreamPosition after_rdb_;     // Where the stream begins after the RDB file.
  uint64_t rdb_bytes_left_ = 0;  // Used in Stage::rdb_sized.
  std::string mark_;             // The delimiter that ends Stage::rdb_marked.
  std::string tail_;  // The last bytes received in that stage, which may be the delimiter.
};

}  // namespace quorate::redis
