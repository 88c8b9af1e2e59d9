// An HttpExchange is one HTTP connection, which carries one request and its response.
//
// It responds to malformed requests and unsupported methods itself, and passes the others to its
// handler. It closes the connection after the response, or kTimeoutUs after it was accepted.
// Thread: the loop's thread.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "quorate/runtime/loop.h"
#include "quorate/runtime/stream.h"

#include "http/http_request.h"

namespace quorate::redis {

struct HttpResponse {
  unsigned status = 200;
  std::string body;
  std::string_view type = "text/plain; charset=utf-8";
};

class HttpExchange final : private runtime::StreamHandler {
 public:
  static constexpr uint64_t kTimeoutUs = 10'000'000;

  struct Handler {
    // Called at most once, for a GET or HEAD request.
    std::function<void(const HttpRequest&)> on_request;
    // Called last. It may destroy the exchange.
    std::function<void()> on_closed;
  };

  HttpExchange(runtime::Loop& loop, std::unique_ptr<runtime::Stream> stream, Handler handler);

  const runtime::Stream& stream() const { return *stream_; }
  void respond(const HttpResponse& response);
  void close();

 private:
  // runtime::StreamHandler
  std::span<char> read_buffer() override { return chunk_; }
  void on_read(size_t size) override;
  bool on_end() override { return has_request_; }
  void on_drained() override { close(); }
  void on_closed() override;

  const std::unique_ptr<runtime::Stream> stream_;
  Handler handler_;
  const std::unique_ptr<runtime::Timer> deadline_;
  std::array<char, 4096> chunk_{};
  std::string in_, out_;
  bool has_request_ = false, wants_body_ = true, closing_ = false;
};

}  // namespace quorate::redis
