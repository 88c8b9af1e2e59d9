// StreamReader is the PSYNC client of the tools. It connects to a server as a Redis replica does,
// and passes the RDB file and each command of the replication stream to a listener.
//
// The listener runs on the worker, so it may suspend it, for example to write to another server.
// Reading then pauses after a few MiB. Thread: that of the loop.
#pragma once

#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "quorate/protocol/resp/request_parser.h"
#include "quorate/psync/remote/server_connection.h"
#include "quorate/psync/remote/server_url.h"
#include "quorate/psync/replica/master_protocol.h"
#include "quorate/runtime/connector.h"
#include "quorate/runtime/error.h"

#include "tools/import/worker.h"

namespace quorate::redis {

class StreamReader final : private ServerConnection::Owner, private MasterProtocol::Listener {
 public:
  // An error from a listener ends read(). The views are valid only during the call.
  class Listener {
   public:
    virtual ~Listener() = default;
    // A full resynchronisation begins. Its RDB file follows, and then the stream from `position`.
    virtual runtime::Status on_full_sync(const StreamPosition& position) = 0;
    virtual runtime::Status on_rdb(std::string_view bytes) = 0;
    // The commands begin: after the RDB file, or at once in a partial resynchronisation.
    virtual runtime::Status on_stream_begin() = 0;
    // `encoded` is the command in RESP. position() is already behind it.
    virtual runtime::Status on_command(Args words, std::string_view encoded) = 0;
    // The commands that have arrived so far were passed on, or the worker was woken.
    virtual runtime::Status on_idle() { return {}; }
    // Whether a full resynchronisation is stored beside the earlier ones, and replaces nothing.
    virtual bool is_backup() const { return false; }
    // Returns the offset for REPLCONF ACK.
    virtual uint64_t acknowledged_offset(uint64_t passed_on) const { return passed_on; }
  };

  // REQUIRES: the connector outlives this object.
  StreamReader(runtime::Connector& connector, ServerUrl url)
      : connector_(connector), url_(std::move(url)) {}

  // Requests the stream from `from`, or else a full resynchronisation, and reads until the
  // connection ends. It succeeds only after stop(). REQUIRES: it is called once.
  runtime::Status read(Worker& worker, const std::optional<StreamPosition>& from,
                       Listener& listener);
  // Makes read() return, also if it has yet to be called.
  void stop();
  // Sends a command that gets no reply. REQUIRES: the commands have begun.
  void send(std::initializer_list<std::string_view> command);
  // Sends REPLCONF ACK now. It is also sent every second. REQUIRES: the commands have begun.
  void acknowledge();
  // StreamPosition::db is not maintained.
  const StreamPosition& position() const { return position_; }

 private:
  // A master sends PING every ten seconds.
  static constexpr uint64_t kSilentSecondsMax = 25;
  static constexpr uint64_t kConnectUs = 5'000'000;
  static constexpr size_t kReadBytes = size_t{256} << 10, kUnreadBytesMax = size_t{4} << 20;

  // ServerConnection::Owner
  void on_input() override;
  void on_lost(const runtime::Error& error) override;
  // MasterProtocol::Listener
  void on_rdb_begin(const StreamPosition& position, std::optional<uint64_t> bytes) override;
  void on_rdb_bytes(std::string_view rdb) override;
  void on_rdb_end() override;
  void on_partial_resync(const std::string& replication_id) override;
  void on_stream_bytes(std::string_view bytes) override;

  void each_second();
  void fail(const runtime::Error& error);

  runtime::Connector& connector_;
  const ServerUrl url_;
  Worker* worker_ = nullptr;  // null outside of read()
  Listener* listener_ = nullptr;
  ServerConnection connection_{*this, {.read_bytes = kReadBytes}};
  runtime::Status status_;  // the first error
  runtime::Error loss_;     // why the connection has ended
  bool stopped_ = false, streaming_ = false;
  uint64_t silent_s_ = 0;
  StreamPosition position_;
  std::string commands_;  // the beginning of an incomplete command
  RequestParser parser_;
};

}  // namespace quorate::redis
