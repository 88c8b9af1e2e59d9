// RequestParser parses the input of one client connection into requests: RESP arrays of bulk
// strings, and inline commands as typed over telnet.
//
// Parsing is zero-copy: args() are views into the caller's input. Only inline arguments with quotes
// are copied, into storage of the parser that is valid until the next parse(). Parsing is also
// incremental: after `incomplete` the caller passes the same bytes again with more appended, at the
// same or another address. Nothing is scanned twice, so a request that arrives byte by byte costs
// linear time.
//
// The limits, the leniency (the byte after '\r' and the two bytes after a payload are not checked)
// and the error texts are those of Redis 7.2 (networking.c). Unlike in Redis, the result never
// depends on how the input was split into reads: a header line is too long if it has no '\r' in its
// first inline_bytes_max + 1 bytes, whatever follows them.
//
// Thread: the connection's. The parser does not allocate once the argument array has grown to its
// usual size.
#pragma once

#include <cstddef>
#include <cstdint>
#include <limits>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace quorate::redis {

using Args = std::span<const std::string_view>;

enum class ParseStatus : uint8_t { complete, incomplete, error };

struct RequestLimits {
  size_t inline_bytes_max = 64 * 1024;           // an inline request, or a header line
  int64_t args_max = INT32_MAX;                  // arguments of one request
  int64_t bulk_bytes_max = 512LL * 1024 * 1024;  // proto-max-bulk-len
  // If false, at most 10 arguments of 16384 bytes are allowed, as in Redis.
  bool authenticated = true;
};

class RequestParser {
 public:
  using Limits = RequestLimits;

  RequestParser();

  // Parses one request that starts at the first byte of `input`. The result is one of:
  // - complete: args() and consumed() are set. A request may have no arguments (an empty line, or
  //   "*0"); the caller skips it. The next parse() starts a new request.
  // - incomplete: nothing was consumed, and needed() is set.
  // - error: error() is the text that Redis replies, without "-ERR " and the line end. Every
  //   further parse() fails in the same way until reset().
  ParseStatus parse(std::string_view input);

  // The arguments of the completed request, the command's name first.
  Args args() const { return {args_.data(), arg_count_}; }

  // How many bytes of the input the completed request took.
  size_t consumed() const { return consumed_; }

  // After `incomplete`, returns a lower bound for the size of the whole request, or 0 if unknown.
  size_t needed() const;

  // The memory that the arguments of an incomplete request take, in addition to the input.
  size_t argument_bytes() const {
    return stage_ == Stage::start ? 0 : pieces_.size() * (sizeof(Piece) + sizeof(std::string_view));
  }

  std::string_view error() const { return error_; }

  // Discards a partial request and any error, and frees the storage of a large request.
  void reset();

  // The limits may be changed between requests.
  Limits& limits() { return limits_; }

 private:
  enum class Stage : uint8_t { start, inline_line, count_line, length_line, payload, failed };
  // An argument as a range of the input. It is an offset because the input may move.
  struct Piece {
    size_t offset;
    size_t bytes;
  };

  bool parse_whole(std::string_view input);
  ParseStatus resume(std::string_view input);
  ParseStatus take_inline(std::string_view input);
  ParseStatus take_count(std::string_view input);
  ParseStatus take_length(std::string_view input);
  ParseStatus take_payload(std::string_view input);
  ParseStatus find_header_end(std::string_view input, const char* too_big, std::string_view& line);
  ParseStatus finish_array(std::string_view input);
  ParseStatus finish(size_t consumed);
  ParseStatus fail(std::string text);
  bool split_inline(std::string_view line);
  bool append_quoted(std::string_view line, size_t& at);
  void append_arg(std::string_view arg);
  void trim_storage();

  Limits limits_;
  std::vector<std::string_view>
      args_;  // The first arg_count_ entries are valid. The size is at least 16.
  size_t arg_count_ = 0;
  size_t consumed_ = 0;

  // The state of a partly parsed request.
  Stage stage_ = Stage::start;
  size_t position_ = 0;     // first byte of the current line or payload
  size_t scanned_ = 0;      // no line end in [position_, scanned_)
  int64_t args_left_ = 0;   // payloads still to come
  int64_t bulk_bytes_ = 0;  // size of the current payload
  std::vector<Piece> pieces_;
  std::string unquoted_;  // inline arguments that had quotes
  std::string error_;
};

}  // namespace quorate::redis
