// ValuePieces divides an RDB value into pieces of bounded size while it is being read.
//
// Each piece is a DUMP payload of the value's type with some of its elements, in their order.
// DYN.RESTORE adds them to a key one after the other. Once a hash has had a field that expires, all
// its later pieces have the encoding hash_expiring. A string or the value of a module is always one
// piece.
//
// Errors: the caller checks its input after each next(), because a malformed value ends early with
// a last piece. Memory: one piece, and for a stream its pending entries. Thread: one.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/rdb/rdb_output.h"
#include "quorate/rdb/rdb_value.h"
#include "quorate/runtime/fiber.h"

namespace quorate::redis {

struct ValuePiece {
  std::string payload = {};
  bool first = false, last = false;
  bool empty = false;  // The whole value is a collection without elements.

  bool is_whole() const { return first && last; }
  // The argument of DYN.RESTORE. REQUIRES: !is_whole().
  std::string_view position() const {
    if (first) return "FIRST";
    return last ? "LAST" : "NEXT";
  }
};

class ValuePieces final : private RdbVisitor {
 public:
  using Read = std::function<void(RdbVisitor&)>;

  ValuePieces();

  // `read` gives the whole value to the visitor, and is suspended between pieces. A piece exceeds
  // `piece_bytes` by one element, or one listpack or producer of a stream, at most. REQUIRES:
  // !has_next().
  void begin(Read read, size_t piece_bytes);
  bool has_next() const { return read_ != nullptr; }
  // REQUIRES: has_next().
  ValuePiece next();

 private:
  void type(ValueType type) override;
  void string(std::string_view text) override;
  void element(std::string_view text) override;
  void member(std::string_view text, double score) override;
  void field(std::string_view name, std::string_view value, uint64_t expiry_ms) override;
  void array_cursor(uint64_t cursor) override { array_cursor_ = cursor; }
  void array_item(uint64_t index, std::string_view text) override;
  void stream_entries(std::vector<StreamEntry>& entries) override;
  void stream(StreamValue&& value) override;
  void module(const ModuleValue& value) override;

  void add_element(size_t bytes);
  void add_field_expiries();
  void yield_stream(const StreamValue& part);
  void yield_group(StreamValue& head, const StreamGroup& group);
  void yield_producers(StreamValue& value, StreamIdempotency& state);
  ValuePiece take_piece();

  Read read_;
  size_t piece_bytes_ = 0;
  bool first_ = true;
  RdbEncoding encoding_{};
  uint64_t array_cursor_ = 0;  // Each piece of an array repeats it.
  // The piece that is being built.
  RdbOutput body_;
  uint64_t elements_ = 0;
  size_t weight_ = 0;
  runtime::Fiber fiber_;  // Destroyed first, because a suspended read uses the other members.
};

}  // namespace quorate::redis
