// MigrateTarget is the connection of one MIGRATE to the server that receives the keys.
//
// It sends one command at a time, whose reply must be a single line. Unlike RemoteServer it never
// resends a command and follows no redirection. Thread: the loop's.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "quorate/psync/remote/server_connection.h"

namespace quorate::redis {

class MigrateTarget final : private ServerConnection::Owner {
 public:
  // It gets the target's reply without its line end, or an IOERR.
  using Responded = std::move_only_function<void(runtime::Result<std::string>)>;

  // A call fails when it has made no progress for `timeout_us`.
  MigrateTarget(runtime::Loop& loop, runtime::Connector& connector, std::string_view host,
                uint16_t port, uint64_t timeout_us)
      : loop_(loop), connector_(connector), host_(host), port_(port), timeout_us_(timeout_us) {}

  // Sends an encoded command, after connecting if it is the first. `responded` may be called
  // at once. REQUIRES: the previous call has ended.
  void call(std::string command, Responded responded);
  // Fails the current call and all later ones.
  void fail();

 private:
  static constexpr size_t kWriteBytes = size_t{64} << 10, kReplyBytesMax = 4096;

  // ServerConnection::Owner
  void on_input() override;
  void on_written() override;
  void on_lost(const runtime::Error& /*error*/) override { fail(); }

  runtime::Loop& loop_;
  runtime::Connector& connector_;
  const std::string host_;
  const uint16_t port_;
  const uint64_t timeout_us_;
  Responded responded_;  // null between calls
  bool failed_ = false;
  ServerConnection connection_{*this, {.read_bytes = kReplyBytesMax, .piece_bytes = kWriteBytes}};
};

}  // namespace quorate::redis
