// ReplyWriter appends replies in RESP2 or RESP3 to an OutputBuffer.
//
// One call writes one element. An aggregate's header announces how many elements follow, and the
// caller must write exactly that many (two per entry for map()). Types that RESP2 lacks are written
// as Redis 7.2 writes them: null as a null bulk string, doubles as bulk strings, and maps and sets
// as arrays.
//
// A writer is a cheap value that does not own its buffer. Thread: the buffer's.
// Source: the RESP3 specification; networking.c of Redis 7.2 for the RESP2 forms.
#pragma once

#include <charconv>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <iterator>
#include <optional>
#include <string_view>

#include "quorate/protocol/resp/output_buffer.h"

namespace quorate::redis {

namespace reply {
inline constexpr std::string_view kOk = "+OK\r\n";
inline constexpr std::string_view kPong = "+PONG\r\n";
inline constexpr std::string_view kQueued = "+QUEUED\r\n";
inline constexpr std::string_view kZero = ":0\r\n";
inline constexpr std::string_view kOne = ":1\r\n";
inline constexpr std::string_view kNullBulk = "$-1\r\n";
inline constexpr std::string_view kNullArray = "*-1\r\n";
inline constexpr std::string_view kNull3 = "_\r\n";
}  // namespace reply

class ReplyWriter {
 public:
  // `protocol` is 2 or 3, as negotiated by HELLO.
  ReplyWriter(OutputBuffer& out, int protocol) : out_(&out), resp3_(protocol >= 3) {}

  bool resp3() const { return resp3_; }
  OutputBuffer& buffer() { return *out_; }

  // Appends a reply that is already encoded.
  void raw(std::string_view encoded) { out_->append(encoded); }

  void ok() { raw(reply::kOk); }

  // REQUIRES: no line end in `text`.
  void simple(std::string_view text) { line('+', text); }

  // `text` begins with the error code ("ERR ..."). Line ends in it are replaced with spaces.
  void error(std::string_view text);

  void integer(int64_t value) {
    if (value >= 0 && value < 10) {
      if (!out_->try_reserve(4)) return;
      char* const to = out_->end();
      to[0] = ':';
      to[1] = static_cast<char>('0' + value);
      to[2] = '\r';
      to[3] = '\n';
      out_->commit(4);
      return;
    }
    header(':', value);
  }

  void bulk(std::string_view bytes) {
    if (!out_->try_reserve(kHeaderBytesMax + bytes.size() + 2)) return;
    char* const begin = out_->end();
    char* to = put_header(begin, '$', static_cast<int64_t>(bytes.size()));
    if (!bytes.empty()) std::memcpy(to, bytes.data(), bytes.size());
    to += bytes.size();
    *to++ = '\r';
    *to++ = '\n';
    out_->commit(static_cast<size_t>(to - begin));
  }

  // Writes the integer in decimal as a bulk string.
  void bulk_integer(int64_t value) {
    char digits[24];
    const char* const end = std::to_chars(digits, digits + sizeof(digits), value).ptr;
    bulk({digits, static_cast<size_t>(end - digits)});
  }

  void null() { raw(resp3_ ? reply::kNull3 : reply::kNullBulk); }
  void null_array() { raw(resp3_ ? reply::kNull3 : reply::kNullArray); }

  void bulk_or_null(std::optional<std::string_view> bytes) {
    if (!bytes) return null();
    bulk(*bytes);
  }

  void integer_or_null(std::optional<int64_t> value) {
    if (!value) return null();
    integer(*value);
  }

  void array(size_t elements) { header('*', static_cast<int64_t>(elements)); }
  void map(size_t entries) {
    header(resp3_ ? '%' : '*', static_cast<int64_t>(resp3_ ? entries : entries * 2));
  }
  void set(size_t elements) { header(resp3_ ? '~' : '*', static_cast<int64_t>(elements)); }
  void push(size_t elements) { header(resp3_ ? '>' : '*', static_cast<int64_t>(elements)); }

  void boolean(bool value) {
    if (resp3_) {
      raw(value ? "#t\r\n" : "#f\r\n");
    } else {
      raw(value ? reply::kOne : reply::kZero);
    }
  }

  void double_(double value);  // NOLINT(readability-identifier-naming): `double` is a keyword

  // `digits` is a decimal integer of any size.
  void big_number(std::string_view digits) {
    if (resp3_) {
      line('(', digits);
    } else {
      bulk(digits);
    }
  }

  // Writes a verbatim string. `ext` is the three-letter format of `text` ("txt", "mkd").
  void verbatim(std::string_view ext, std::string_view text);

 private:
  static constexpr size_t kHeaderBytesMax = 1 + 20 + 2;

  // Writes "<type><value>\r\n" and returns its end. `to` must have space for kHeaderBytesMax bytes.
  static char* put_header(char* to, char type, int64_t value) {
    *to++ = type;
    if (static_cast<uint64_t>(value) < 10) {
      *to++ = static_cast<char>('0' + value);
    } else {
      to = std::to_chars(to, to + 20, value).ptr;
    }
    *to++ = '\r';
    *to++ = '\n';
    return to;
  }

  void header(char type, int64_t value) {
    if (!out_->try_reserve(kHeaderBytesMax)) return;
    char* const begin = out_->end();
    out_->commit(static_cast<size_t>(put_header(begin, type, value) - begin));
  }

  void line(char type, std::string_view text) {
    if (!out_->try_reserve(text.size() + 3)) return;
    char* const begin = out_->end();
    begin[0] = type;
    if (!text.empty()) std::memcpy(begin + 1, text.data(), text.size());
    begin[1 + text.size()] = '\r';
    begin[2 + text.size()] = '\n';
    out_->commit(text.size() + 3);
  }

  OutputBuffer* out_;
  bool resp3_;
};

// These two write one entry of a map.
inline void write_text(ReplyWriter& reply, std::string_view name, std::string_view value) {
  reply.bulk(name);
  reply.bulk(value);
}

void write_number(ReplyWriter& reply, std::string_view name, std::integral auto value) {
  reply.bulk(name);
  reply.integer(static_cast<int64_t>(value));
}

void write_text_array(ReplyWriter& reply, const auto& texts) {
  reply.array(texts.size());
  for (const std::string_view text : texts) reply.bulk(text);
}

void write_text_map(ReplyWriter& reply, const auto& entries) {
  reply.map(std::size(entries));
  for (const auto& [name, value] : entries) write_text(reply, name, value);
}

}  // namespace quorate::redis
