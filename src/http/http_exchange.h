// HttpExchange: one connection of the HTTP listener, which carries one request and its response.
//
// A request that cannot be read is answered here. The connection ends after the response, or after
// kTimeoutUs. Thread: that of the loop.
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
    std::function<void(const HttpRequest&)> asked;  // once at most, of a GET or HEAD
    std::function<void()> closed;                   // last; may destroy the exchange
  };

  HttpExchange(runtime::Loop& loop, std::unique_ptr<runtime::Stream> stream, Handler handler);

  const runtime::Stream& stream() const { return *stream_; }
  void respond(const HttpResponse& response);
  void close();

 private:
  // runtime::StreamHandler
  std::span<char> read_buffer() override { return chunk_; }
  void on_read(size_t size) override;
  bool on_end() override { return asked_; }
  void on_drained() override { close(); }
  void on_closed() override;

  const std::unique_ptr<runtime::Stream> stream_;
  Handler handler_;
  const std::unique_ptr<runtime::Timer> deadline_;
  std::array<char, 4096> chunk_{};
  std::string in_, out_;
  bool asked_ = false, wants_body_ = true, closing_ = false;
};

}  // namespace quorate::redis
