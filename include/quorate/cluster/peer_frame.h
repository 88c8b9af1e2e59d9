// This is the codec for frames, which two nodes exchange on a connection after their handshake
// (docs/internals/membership.md).
//
//   frame   = payload bytes u32, CRC-32C u32 of those four bytes and the payload; payload
//   payload = message …, at least one
//   message = type u8, body bytes u32, body
//
// All numbers are little-endian. A message's length has a fixed width because its body is encoded
// directly into the send buffer, before the length is known. All messages that one turn of the loop
// sends to a peer share a frame, except that a new frame begins once kFrameBatchBytes is reached.
// The codec does not interpret types or bodies. A node skips types that it does not know, so that
// different releases can run in one cluster.
//
// FrameReader validates all input. An excessive length, a wrong checksum and a message that
// overruns its frame are errors, after which it returns no more messages. Its buffer grows only
// with the bytes received, never with an announced length. Thread: plain values without shared
// state.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "quorate/runtime/error.h"

namespace quorate::cluster {

inline constexpr size_t kFrameHeaderBytes = 8;
inline constexpr size_t kMessageHeaderBytes = 5;
// This fits the largest value that Redis accepts (proto-max-bulk-len, 512 MiB) and further data.
inline constexpr size_t kMessageBodyBytesMax = size_t{1} << 30;
inline constexpr size_t kFrameBatchBytes = size_t{1} << 20;
inline constexpr size_t kFramePayloadBytesMax =
    kFrameBatchBytes + kMessageHeaderBytes + kMessageBodyBytesMax;

// Writes the frame header. The payload must already be at frame + kFrameHeaderBytes.
void seal_frame(std::span<char> frame);

// FrameWriter appends frames to a string. Nobody else may change the string between add() and
// seal(). The writer allocates nothing apart from growing the string.
class FrameWriter {
 public:
  explicit FrameWriter(std::string& out, size_t body_bytes_max = kMessageBodyBytesMax)
      : out_(out), body_bytes_max_(body_bytes_max) {}

  // Adds a message by calling encode(std::string&), which appends the body. If the body is longer
  // than body_bytes_max, this removes the message again and returns false.
  template <class Encode>
  [[nodiscard]] bool add(uint8_t type, Encode&& encode) {
    const size_t message = begin_message(type);
    std::forward<Encode>(encode)(out_);
    return end_message(message);
  }

  // Whether there is a frame that seal() would complete.
  [[nodiscard]] bool open() const { return frame_ != kNone; }
  // Completes the open frame, if any. Afterwards the string may be sent and cleared.
  void seal();

  [[nodiscard]] uint64_t frames() const { return frames_; }  // completed so far

 private:
  static constexpr size_t kNone = SIZE_MAX;

  // Returns the offset of the message.
  size_t begin_message(uint8_t type);
  bool end_message(size_t message);

  std::string& out_;
  const size_t body_bytes_max_;
  size_t frame_ = kNone;  // the offset of the open frame
  uint64_t frames_ = 0;
};

struct PeerMessage {
  uint8_t type = 0;
  bool ends_frame = false;
  std::string_view body;
};

// FrameReader parses the bytes of a connection, which may arrive in arbitrary pieces:
//
//   reader.feed(bytes);
//   while (const auto message = reader.next()) …
//   if (!reader.status()) …
//
// A frame that lies entirely within one feed() is not copied. Other frames are reassembled in a
// buffer.
class FrameReader {
 public:
  // REQUIRES: next() has returned nullopt for the previous input. `bytes` must stay valid until it
  // returns nullopt again.
  void feed(std::string_view bytes) { input_ = bytes; }

  // Returns the next message, whose body is valid until the next call.
  std::optional<PeerMessage> next();

  // After malformed input, this is an error permanently.
  [[nodiscard]] const runtime::Status& status() const { return status_; }
  [[nodiscard]] uint64_t frames() const { return frames_; }  // valid frames so far
  // The capacity of the buffer for an incomplete frame.
  [[nodiscard]] size_t held_bytes() const { return partial_.capacity(); }
  // The total bytes received of frames of at least kLargeFrameBytes, including an incomplete one.
  [[nodiscard]] uint64_t large_frame_bytes() const { return large_frame_bytes_; }
  static constexpr size_t kLargeFrameBytes = size_t{1} << 20;

 private:
  bool next_frame();
  bool whole_frame(std::string_view& frame);
  void complete_partial(size_t size);
  std::optional<PeerMessage> fail(std::string reason);

  std::string_view input_;     // fed, but not yet parsed
  std::string_view payload_;   // the remaining messages of the current frame
  std::string partial_;        // an incomplete frame, or a reassembled one
  bool partial_done_ = false;  // `payload_` points into `partial_`
  runtime::Status status_;
  uint64_t frames_ = 0;
  uint64_t large_frame_bytes_ = 0;
};

}  // namespace quorate::cluster
