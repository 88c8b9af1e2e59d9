// MigrateTarget is the connection of one MIGRATE to the server that receives the keys.
//
// It sends one command at a time, whose reply must be a single line. Unlike RemoteServer it never
// resends a command and follows no redirection. Thread: the loop's.
#pragma once

#include <array>
#include <cstdint>
#include <expected>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "quorate/runtime/connector.h"
#include "quorate/runtime/loop.h"

namespace quorate::redis {

class MigrateTarget final : private runtime::StreamHandler {
 public:
  // The target's reply without its line end, or the text of an IOERR.
  using Response = std::expected<std::string, std::string_view>;
  using Responded = std::move_only_function<void(const Response&)>;

  // A call fails when it has made no progress for `timeout_us`.
  MigrateTarget(runtime::Loop& loop, runtime::Connector& connector, std::string_view host,
                uint16_t port, uint64_t timeout_us)
      : loop_(loop), connector_(connector), host_(host), port_(port), timeout_us_(timeout_us) {}

  // Sends an encoded command, after connecting if it is the first. `responded` runs as a task of
  // its own, and may destroy this object. REQUIRES: the previous call has ended.
  void call(std::string command, Responded responded);
  // Fails the current call and all later ones.
  void fail();

 private:
  static constexpr size_t kWriteBytes = size_t{64} << 10, kReplyBytesMax = 4096;

  // StreamHandler
  std::span<char> read_buffer() override { return read_; }
  void on_read(size_t size) override;
  void on_drained() override { write_more(); }
  void on_closed() override { fail(); }

  void write_more();
  void respond(Response response);

  runtime::Loop& loop_;
  runtime::Connector& connector_;
  const std::string host_;
  const uint16_t port_;
  const uint64_t timeout_us_;
  std::string command_, reply_;
  std::string_view unsent_;  // the end of command_
  std::array<char, kReplyBytesMax> read_ = {};
  Responded responded_;  // null between calls
  bool writing_ = false, failed_ = false;
  std::unique_ptr<runtime::Timer> timeout_;
  std::unique_ptr<runtime::PendingConnection> connecting_;
  std::unique_ptr<runtime::Stream> stream_;  // It is destroyed before the buffers.
};

}  // namespace quorate::redis
