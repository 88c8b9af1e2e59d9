#include "http/http_exchange.h"

#include <boost/beast/http/status.hpp>
#include <fmt/format.h>
#include <utility>

namespace quorate::redis {
namespace {

// The page shows names that clients chose. The policy lets a browser run only the page's scripts.
constexpr std::string_view kFixedHeaders =
    "Connection: close\r\n"
    "Cache-Control: no-store\r\n"
    "X-Content-Type-Options: nosniff\r\n"
    "Content-Security-Policy: default-src 'self'; img-src data:; frame-ancestors 'none'\r\n";

std::string_view headers_for(unsigned status) {
  if (status == 401) return "WWW-Authenticate: Basic realm=\"Quorate\", charset=\"UTF-8\"\r\n";
  return status == 405 ? "Allow: GET, HEAD\r\n" : "";
}

}  // namespace

HttpExchange::HttpExchange(runtime::Loop& loop, std::unique_ptr<runtime::Stream> stream,
                           Handler handler)
    : stream_(std::move(stream)),
      handler_(std::move(handler)),
      deadline_(loop.start_timer(kTimeoutUs, 0, [this] { close(); })) {
  stream_->start(*this);
}

void HttpExchange::on_read(size_t size) {
  if (has_request_) return;
  in_.append(chunk_.data(), size);
  const auto request = parse_http_request(in_);
  if (!request && request.error() == HttpFault::incomplete) return;
  has_request_ = true;
  if (!request && request.error() == HttpFault::too_large) {
    return respond({431, fmt::format("A request may have {} bytes.\n", kHttpHeadBytesMax)});
  }
  if (!request) return respond({400, "This port speaks HTTP, and the request cannot be read.\n"});
  wants_body_ = request->method != "HEAD";
  if (wants_body_ && request->method != "GET") return respond({405, "Only GET and HEAD.\n"});
  handler_.on_request(*request);
}

void HttpExchange::respond(const HttpResponse& response) {
  namespace http = boost::beast::http;
  if (closing_) return;
  const std::string_view reason = http::obsolete_reason(http::int_to_status(response.status));
  out_ = fmt::format("HTTP/1.1 {} {}\r\nContent-Type: {}\r\nContent-Length: {}\r\n{}{}\r\n",
                     response.status, reason, response.type, response.body.size(), kFixedHeaders,
                     headers_for(response.status));
  if (wants_body_) out_ += response.body;
  stream_->write(out_);
}

void HttpExchange::close() {
  if (!std::exchange(closing_, true)) stream_->close();
}

void HttpExchange::on_closed() { std::exchange(handler_.on_closed, nullptr)(); }

}  // namespace quorate::redis
