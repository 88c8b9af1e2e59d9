// PeerLink is one connection between two nodes. It performs the handshake and then exchanges
// frames.
//
// send() encodes a message into the current frame. The owner calls flush() at the end of each turn
// of the loop, which writes that frame with one call. While an earlier write is still pending,
// messages accumulate, and are written automatically when the socket drains. A large backlog is
// split into pieces, because a single growing buffer would be copied repeatedly while the peer
// stalls.
//
// Backpressure: a link queues at most queued_bytes_max plus one message, and separately at most
// awaited_bytes_max plus one message of responses that the peer waits for. Beyond that, send()
// returns `overflow` until the peer reads, and the owner decides what to drop.
//
// on_ready() is called at most once, before any message. on_closed() is called once, as the last
// callback, on a later turn than its cause. The link may be destroyed inside on_closed() or outside
// all callbacks; the connection then closes without further callbacks.
//
// Thread: the thread of the loop. Byte counts include frame headers. See
// docs/internals/membership.md.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "quorate/cluster/peer_frame.h"
#include "quorate/cluster/peer_handshake.h"
#include "quorate/runtime/loop.h"
#include "quorate/runtime/stream.h"

namespace quorate::cluster {

class PeerLink;

class PeerLinkOwner {
 public:
  virtual ~PeerLinkOwner() = default;
  // Decides whether to accept the peer. An error refuses it with that reason; see
  // PeerHandshake::Judge.
  virtual runtime::Status judge(PeerLink& link, const PeerHello& peer) = 0;
  // Called when the peer has authenticated. From now on link.peer() is valid and messages may be
  // sent.
  virtual void on_ready(PeerLink& link) = 0;
  // The body is valid only during the call. The owner must ignore unknown types.
  virtual void on_message(PeerLink& link, const PeerMessage& message) = 0;
  virtual void on_closed(PeerLink& link, const std::string& reason) = 0;
  // Called when a pending write has completed, after the messages queued since have been flushed.
  virtual void on_drained(PeerLink& /*link*/) {}
};

struct PeerLinkSettings {
  PeerProof proof;
  uint64_t handshake_timeout_us = 5'000'000;
  size_t queued_bytes_max = size_t{64} << 20;
  size_t awaited_bytes_max = size_t{128} << 20;
  size_t body_bytes_max = kMessageBodyBytesMax;  // the limit for outgoing messages
  // The read buffer that all links of a thread share. It must outlive them, and its size limits the
  // one read of each turn.
  std::span<char> read_buffer;
};

// Selects the queue limit of a message by the cost of dropping it. With `retryable`, the sender
// learns of the drop and can retry. With `awaited`, the message is a response that the receiver
// would wait for in vain.
enum class Need : uint8_t { retryable, awaited };

enum class SendResult : uint8_t {
  queued,
  not_ready,  // before on_ready(), or after the link has begun to close
  overflow,   // the peer does not read fast enough
  too_long,   // the body is longer than body_bytes_max
};

class PeerLink final : private runtime::StreamHandler {
 public:
  // Starts the handshake on an outgoing or accepted connection. The owner must outlive the link.
  PeerLink(PeerHandshake::Role role, std::unique_ptr<runtime::Stream> stream, PeerHello own,
           const PeerLinkSettings& settings, runtime::Loop& loop, PeerLinkOwner& owner);
  PeerLink(const PeerLink&) = delete;
  PeerLink& operator=(const PeerLink&) = delete;

  // Queues a message by calling encode(std::string&), which appends the body to the send buffer.
  template <class Encode>
  SendResult send(uint8_t type, Encode&& encode, Need need = Need::retryable) {
    if (state_ != State::ready) return SendResult::not_ready;
    const size_t awaited = awaited_in_batch_ + awaited_aside_ + awaited_in_flight_;
    const bool full = need == Need::awaited ? awaited >= awaited_bytes_max_
                                            : queued_bytes() - awaited >= queued_bytes_max_;
    if (full) return SendResult::overflow;
    const size_t before = batch_.size();
    if (!writer_.add(type, std::forward<Encode>(encode))) return SendResult::too_long;
    if (need == Need::awaited) awaited_in_batch_ += batch_.size() - before;
    return SendResult::queued;
  }
  void flush();
  // Closes the connection and discards queued messages.
  void close(std::string reason);

  [[nodiscard]] bool ready() const { return state_ == State::ready; }
  // REQUIRES: on_ready() has been called.
  [[nodiscard]] const PeerHello& peer() const { return peer_; }
  [[nodiscard]] PeerHandshake::Role role() const { return role_; }
  // The reason why the handshake was refused, if it was.
  [[nodiscard]] const std::optional<Refusal>& refusal() const { return refusal_; }
  [[nodiscard]] std::string peer_address() const { return stream_->peer_address(); }
  [[nodiscard]] std::string local_address() const { return stream_->local_address(); }
  [[nodiscard]] size_t queued_bytes() const {
    return batch_.size() + aside_bytes_ + unwritten_bytes_;
  }
  // See FrameReader::large_frame_bytes().
  [[nodiscard]] uint64_t large_frame_bytes() const { return reader_.large_frame_bytes(); }

 private:
  enum class State : uint8_t { handshake, ready, closing };

  std::span<char> read_buffer() override { return read_buffer_; }
  void on_read(size_t size) override;
  void on_drained() override;
  void on_closed() override;

  void read_handshake(std::string_view& bytes);
  void send_handshake();
  void begin_frames();
  void read_frames(std::string_view bytes);
  void put_aside();
  void write_batch();
  void write(std::string& bytes, size_t awaited);

  const PeerHandshake::Role role_;
  const size_t queued_bytes_max_, awaited_bytes_max_;
  const std::span<char> read_buffer_;
  PeerLinkOwner& owner_;
  State state_ = State::handshake;
  std::string reason_;  // why the link is closing

  std::unique_ptr<PeerHandshake> handshake_;  // null once the handshake has succeeded
  std::unique_ptr<runtime::Timer> deadline_;
  PeerHello peer_;
  std::optional<Refusal> refusal_;

  FrameReader reader_;
  std::string batch_;  // not yet passed to the stream
  FrameWriter writer_;
  struct Piece {
    std::string frames;
    size_t awaited = 0;
  };
  std::deque<Piece> aside_;  // sent before batch_; empty unless a write is pending
  size_t aside_bytes_ = 0;
  std::string in_flight_;  // the buffer of the pending write
  size_t unwritten_bytes_ = 0;
  // The bytes of Need::awaited messages in batch_, aside_ and in_flight_.
  size_t awaited_in_batch_ = 0, awaited_aside_ = 0, awaited_in_flight_ = 0;
  // Declared last, so that it is destroyed before the buffers.
  std::unique_ptr<runtime::Stream> stream_;
};

}  // namespace quorate::cluster
