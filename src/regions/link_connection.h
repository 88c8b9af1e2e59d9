// LinkConnection is a shard's client connection to one address of another region. It authenticates,
// sends requests as DYN.LINK commands, and matches the replies to them (link_messages.h).
//
// Requests have no timeout of their own: the other side responds to each, and a connection on which
// nothing arrives is closed. Thread: the shard's.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "quorate/psync/remote/server_connection.h"
#include "quorate/regions/link_connector.h"
#include "quorate/runtime/loop.h"

#include "regions/link_messages.h"

namespace quorate::redis {

class LinkConnection final : private ServerConnection::Owner {
 public:
  // `on_lost` is called when an open connection ends, before its requests fail. The error has
  // ErrorCode::access_denied if the other side has refused the user.
  using OnLost = std::function<void(const runtime::Error& error)>;
  LinkConnection(runtime::Loop& loop, OnLost on_lost) : loop_(loop), on_lost_(std::move(on_lost)) {}

  // Whether it is connected or connecting.
  bool is_open() const { return connection_.is_open(); }
  // REQUIRES: !is_open().
  void open(const ServerUrl& url, std::shared_ptr<runtime::Connector> connector);
  void close(const std::string& reason);

  // Calls `done` exactly once, and at once if the connection is not open.
  void call(const LinkEndpoint& target, const LinkRequest& request, LinkDone done);
  // Sends the requests of this turn.
  void flush() { connection_.flush(); }
  // Closes the connection if it has been silent for too long. REQUIRES: the caller sends a request
  // every second or so.
  void check_silence();

  uint64_t sent_bytes() const { return connection_.sent_bytes(); }
  uint64_t received_bytes() const { return connection_.received_bytes(); }

 private:
  struct Call {
    size_t bytes = 0;
    LinkDone done;
  };

  // ServerConnection::Owner
  void on_input() override;
  void on_lost(const runtime::Error& error) override;

  void end(const runtime::Error& error);
  size_t take_reply(std::string_view input);

  runtime::Loop& loop_;
  const OnLost on_lost_;
  std::map<uint64_t, Call> calls_;  // by id
  uint64_t last_id_ = 0;
  std::shared_ptr<runtime::Connector> connector_;
  ServerConnection connection_{*this, {.flushes_itself = false}};
};

}  // namespace quorate::redis
