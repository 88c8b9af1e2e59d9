// LinkConnection is a shard's client connection to one address of another region. It authenticates,
// sends requests as DYN.LINK commands, and matches the replies to them (link_messages.h).
//
// Requests have no timeout of their own: the other side responds to each, and a connection on which
// nothing arrives is closed. Thread: the shard's.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "quorate/regions/link_connector.h"
#include "quorate/runtime/loop.h"

#include "regions/link_messages.h"

namespace quorate::redis {

class LinkConnection final : private runtime::StreamHandler {
 public:
  // `on_lost` is called when an open connection ends, before its requests fail.
  using OnLost = std::function<void(const std::string& reason)>;
  LinkConnection(runtime::Loop& loop, OnLost on_lost) : loop_(loop), on_lost_(std::move(on_lost)) {}

  // Whether it is connected or connecting.
  bool is_open() const { return open_; }
  bool may_open() const { return !open_ && stream_ == nullptr; }
  // REQUIRES: may_open().
  void open(const ServerUrl& url, std::shared_ptr<runtime::Connector> connector);
  void close(const std::string& reason);

  // Calls `done` exactly once, and at once if the connection is not open.
  void call(const LinkEndpoint& target, const LinkRequest& request, LinkDone done);
  // Sends the requests of this turn.
  void flush();
  // Closes the connection if it has been silent for too long. REQUIRES: the caller sends a request
  // every second or so.
  void check_silence();

  uint64_t sent_bytes() const { return sent_bytes_; }
  uint64_t received_bytes() const { return received_bytes_; }

 private:
  struct Call {
    size_t bytes = 0;
    LinkDone done;
  };

  // runtime::StreamHandler
  std::span<char> read_buffer() override;
  void on_read(size_t size) override;
  void on_drained() override;
  void on_closed() override;

  size_t take_reply(std::string_view input);

  runtime::Loop& loop_;
  const OnLost on_lost_;
  bool open_ = false;
  std::map<uint64_t, Call> calls_;  // by id
  uint64_t last_id_ = 0;
  std::string output_, writing_;  // The stream is writing the latter.
  std::string input_;
  size_t input_end_ = 0;
  uint64_t received_us_ = 0;
  uint64_t sent_bytes_ = 0, received_bytes_ = 0;
  std::shared_ptr<runtime::Connector> connector_;
  std::unique_ptr<runtime::PendingConnection> connecting_;
  std::unique_ptr<runtime::Stream> stream_;  // It stays until on_closed().
};

}  // namespace quorate::redis
