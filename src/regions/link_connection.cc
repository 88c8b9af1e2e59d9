#include "regions/link_connection.h"

#include <algorithm>
#include <charconv>
#include <fmt/format.h>
#include <utility>

#include "quorate/cluster/peer_frame.h"
#include "quorate/protocol/resp/credentials.h"
#include "quorate/psync/remote/reply_parts.h"
#include "quorate/runtime/assert.h"
#include "quorate/runtime/words.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kLinkConnectUs = 3'000'000, kLinkSilenceUs = 5'000'000;
constexpr uint64_t kSlowestLinkUsPerByte = 10;  // A large request gets this much more time.
constexpr size_t kLinkLineBytesMax = 4096;

// `line` is the first line of a reply that is no response to a request.
runtime::Error link_error_in(std::string_view line) {
  if (!line.starts_with('-') || is_unknown_command(line)) {
    return {.message = "it is not Quorate 0.12.1 or later"};
  }
  runtime::Error error{.message = printable_error(line.substr(1))};
  const std::string_view word = runtime::next_word(line);
  if (word == "-WRONGPASS" || word == "-NOAUTH" || word == "-NOPERM") {
    error.code = runtime::ErrorCode::access_denied;
  }
  return error;
}

}  // namespace

void LinkConnection::open(const ServerUrl& url, std::shared_ptr<runtime::Connector> connector) {
  QUORATE_ASSERT(!is_open());
  connector_ = std::move(connector);
  connection_.open(loop_, *connector_, url.host, url.port, kLinkConnectUs);
  if (!url.credentials.has_password()) return;
  append_auth(connection_.output(), {url.credentials.user_or_default(), url.credentials.password});
}

void LinkConnection::close(const std::string& reason) {
  if (is_open()) end({.message = reason});
}

void LinkConnection::on_lost(const runtime::Error& error) {
  if (connection_.has_connected()) return end({.message = "the connection was closed"});
  end(runtime::Error::with_code(error.code, printable_error(error.message)));
}

void LinkConnection::end(const runtime::Error& error) {
  connection_.close();
  on_lost_(error);
  for (auto& [id, call] : std::exchange(calls_, {})) call.done(runtime::fail(error.message));
}

void LinkConnection::call(const LinkEndpoint& target, const LinkRequest& request, LinkDone done) {
  if (!is_open()) return done(runtime::fail("the link is down"));
  LinkRequest without_body = request;
  without_body.body = {};
  const std::string head = wire::encode(std::pair(LinkFrame{++last_id_, target}, without_body));
  const size_t bytes = head.size() + request.body.size();
  std::string& output = connection_.output();
  fmt::format_to(std::back_inserter(output), "*2\r\n$8\r\nDYN.LINK\r\n${}\r\n", bytes);
  output.append(head).append(request.body).append("\r\n");
  calls_.emplace(last_id_, Call{bytes, std::move(done)});
}

void LinkConnection::check_silence() {
  const uint64_t silent_us = is_open() ? connection_.silent_us() : 0;
  if (silent_us < kLinkSilenceUs) return;
  size_t largest = 0;
  for (const auto& [id, call] : calls_) largest = std::max(largest, call.bytes);
  if (silent_us >= kLinkSilenceUs + largest * kSlowestLinkUsPerByte) close("it does not respond");
}

void LinkConnection::on_input() {
  std::string_view rest = connection_.input();
  while (const size_t taken = is_open() ? take_reply(rest) : 0) rest.remove_prefix(taken);
  if (is_open()) connection_.consume(connection_.input().size() - rest.size());
}

// Returns the size of the first reply, or 0 if it is incomplete or has closed the connection.
size_t LinkConnection::take_reply(std::string_view input) {
  const size_t line_bytes = input.substr(0, kLinkLineBytesMax).find("\r\n");
  if (line_bytes == std::string_view::npos && input.size() < kLinkLineBytesMax) return 0;
  const std::string_view line = input.substr(0, line_bytes);
  if (line == "+OK") return line.size() + 2;
  size_t bytes = 0;
  const bool is_bulk = line.starts_with('$') &&
                       std::from_chars(line.begin() + 1, line.end(), bytes).ptr == line.end();
  if (!is_bulk || bytes > cluster::kMessageBodyBytesMax) {
    end(link_error_in(line));
    return 0;
  }
  const size_t size = line.size() + 2 + bytes + 2;
  if (input.size() < size) return 0;
  object::ByteReader in(input.substr(line.size() + 2, bytes));
  if (auto call = calls_.extract(in.varint()); !call.empty()) {
    call.mapped().done(decode_link_response(in.raw(in.remaining())));
  }
  return size;
}

}  // namespace quorate::redis
