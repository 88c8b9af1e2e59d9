// ServerConnection is an outgoing connection to the client port of a Redis, a Valkey or a Quorate.
// The tools, replication, the links between regions and MIGRATE all use it.
//
// It connects, with TLS if the connector does that, buffers the output and the input, and times
// out. The owner reads the input as RESP replies, or as bytes if it speaks another protocol, as it
// does after PSYNC. The owner's first command is its AUTH (protocol/resp/credentials.h).
//
// Thread: that of the loop.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/runtime/connector.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/loop.h"

namespace quorate::redis {

class ServerConnection {
 public:
  // The owner may close, reopen or destroy the connection in any of these calls.
  class Owner {
   public:
    virtual ~Owner() = default;
    virtual void on_connected() {}
    // input() has grown.
    virtual void on_input() = 0;
    // Output that the socket did not accept at once has been sent, or a piece of it.
    virtual void on_written() {}
    // The connection has failed or ended, other than by close(). This is the last call until the
    // next open(). input() and is_writing() remain as they were.
    virtual void on_lost(const runtime::Error& error) = 0;
  };
  struct Options {
    size_t read_bytes = size_t{64} << 10;  // the space for one read
    size_t piece_bytes = SIZE_MAX;         // Longer output is written in pieces of this size.
    // Whether output that had to wait is sent as soon as possible, or only by the next flush().
    bool flushes_itself = true;
  };

  ServerConnection(Owner& owner, const Options& options);
  ~ServerConnection();
  ServerConnection(const ServerConnection&) = delete;
  ServerConnection& operator=(const ServerConnection&) = delete;

  // Closes the previous connection and begins a new one. Commands may be sent at once.
  void open(runtime::Loop& loop, runtime::Connector& connector, const std::string& host,
            uint16_t port, uint64_t connect_timeout_us);
  // Discards the input and the output, and does not call the owner.
  void close();
  // Ends an open connection, and calls Owner::on_lost().
  void abort(const runtime::Error& error);
  // Whether it is connected or connecting.
  bool is_open() const { return connecting_ != nullptr || socket_ != nullptr; }
  // Whether the last open() has succeeded, even if the connection has ended since.
  bool has_connected() const { return has_connected_; }

  // Aborts the connection if nothing arrives in a whole period of this length. The first period
  // begins now, or once it is connected. 0 cancels the timeout, and so does close().
  void set_timeout(uint64_t period_us);
  // The time since the last input, or since it has connected or resumed reading. It is 0 while
  // reading is paused. REQUIRES: is_open().
  uint64_t silent_us() const;

  // The bytes for the next flush(). The owner appends its commands.
  std::string& output() { return output_; }
  void flush();
  // Appends and flushes, but copies only what the socket does not accept now. It does nothing
  // unless is_open().
  void send(std::string_view bytes);
  // Whether the socket has yet to accept flushed output.
  bool is_writing() const { return !writing_.empty(); }

  // The bytes that have not been consumed. Views of them are valid until the next read, consume()
  // or take_input(). After close() they are valid until Owner::on_input() returns.
  std::string_view input() const { return {input_.data(), input_end_}; }
  void consume(size_t bytes);
  // Consumes and returns all input. Large input is not copied.
  std::string take_input();
  // Returns how many complete replies the input begins with, counting up to `limit`.
  size_t count_replies(size_t limit);
  // REQUIRES: count_replies() has counted this reply, and no input was consumed since.
  std::string_view reply(size_t index) const;
  void set_paused(bool paused);
  bool is_paused() const { return is_paused_; }

  // The totals of all connections of this object.
  uint64_t sent_bytes() const { return sent_bytes_; }
  uint64_t received_bytes() const { return received_bytes_; }

 private:
  struct Socket;

  void on_connected(runtime::Result<std::unique_ptr<runtime::Stream>> stream);
  void on_read(size_t size);
  void on_drained();
  void write_piece();
  void release_socket();

  Owner& owner_;
  const Options options_;
  runtime::Loop* loop_ = nullptr;
  bool has_connected_ = false, is_paused_ = false;
  std::string output_, writing_;
  std::string_view unsent_;  // the end of writing_ that the stream has not been given
  std::string input_;        // Behind input_end_ it has the space for the next read.
  size_t input_end_ = 0;
  std::vector<size_t> reply_ends_;
  uint64_t sent_bytes_ = 0, received_bytes_ = 0;
  uint64_t silent_since_us_ = 0, timeout_us_ = 0;
  std::unique_ptr<runtime::Timer> timeout_;
  std::unique_ptr<runtime::PendingConnection> connecting_;
  std::unique_ptr<Socket> socket_;
};

}  // namespace quorate::redis
