#include "quorate/psync/remote/server_connection.h"

#include <span>
#include <utility>

#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/runtime/assert.h"
#include "quorate/runtime/tls.h"

namespace quorate::redis {
namespace {

constexpr size_t kKeptBufferBytes = size_t{1} << 20;

void clear_and_trim(std::string& buffer) {
  buffer.clear();
  if (buffer.capacity() > kKeptBufferBytes) buffer.shrink_to_fit();
}

}  // namespace

// A stream and its handler. It outlives a connection that ends during a call from the stream.
struct ServerConnection::Socket final : runtime::StreamHandler {
  std::span<char> read_buffer() override {
    const size_t size = connection->input_end_ + connection->options_.read_bytes;
    if (connection->input_.size() < size) connection->input_.resize(size);
    return std::span(connection->input_).subspan(connection->input_end_);
  }
  void on_read(size_t size) override {
    is_calling = true;
    if (connection != nullptr) connection->on_read(size);
    is_calling = false;
  }
  void on_drained() override {
    is_calling = true;
    if (connection != nullptr) connection->on_drained();
    is_calling = false;
  }
  void on_closed() override {
    if (connection != nullptr) connection->abort({.message = runtime::close_reason(*stream)});
  }

  ServerConnection* connection = nullptr;  // null once the stream has been closed
  bool is_calling = false;
  std::unique_ptr<runtime::Stream> stream;
};

ServerConnection::ServerConnection(Owner& owner, const Options& options)
    : owner_(owner), options_(options) {}

ServerConnection::~ServerConnection() {
  if (socket_ != nullptr && socket_->is_calling) close();
}

void ServerConnection::open(runtime::Loop& loop, runtime::Connector& connector,
                            const std::string& host, uint16_t port, uint64_t connect_timeout_us) {
  close();
  loop_ = &loop;
  has_connected_ = false;
  silent_since_us_ = loop.clock().monotonic_us();
  connecting_ = connector.connect_tcp(host, port, connect_timeout_us,
                                      [this](auto stream) { on_connected(std::move(stream)); });
}

void ServerConnection::on_connected(runtime::Result<std::unique_ptr<runtime::Stream>> stream) {
  if (!stream) return abort(stream.error());
  connecting_ = nullptr;
  has_connected_ = true;
  silent_since_us_ = loop_->clock().monotonic_us();
  socket_ = std::make_unique<Socket>();
  socket_->connection = this;
  socket_->stream = *std::move(stream);
  socket_->stream->start(*socket_);
  set_timeout(timeout_us_);
  if (options_.flushes_itself) flush();
  owner_.on_connected();
}

void ServerConnection::close() {
  // The owner may still be reading the input.
  if (socket_ != nullptr && socket_->is_calling)
    loop_->post([viewed = std::exchange(input_, {})] {});
  release_socket();
  consume(input_end_);
  clear_and_trim(output_);
  clear_and_trim(writing_);
}

void ServerConnection::abort(const runtime::Error& error) {
  if (!is_open()) return;
  release_socket();
  owner_.on_lost(error);
}

void ServerConnection::release_socket() {
  connecting_ = nullptr;
  is_paused_ = false;
  set_timeout(0);
  std::unique_ptr<Socket> socket = std::move(socket_);
  if (socket == nullptr) return;
  socket->connection = nullptr;
  socket->stream->close();
  if (socket->is_calling) loop_->post([closed = std::move(socket)] {});
}

// ---- timeouts

void ServerConnection::set_timeout(uint64_t period_us) {
  timeout_us_ = period_us;
  timeout_ = nullptr;
  if (period_us == 0 || socket_ == nullptr) return;
  timeout_ = loop_->start_timer(period_us, period_us, [this, before = received_bytes_]() mutable {
    if (std::exchange(before, received_bytes_) != received_bytes_) return;
    const auto timer = std::move(timeout_);
    abort({.message = "it does not respond"});
  });
}

uint64_t ServerConnection::silent_us() const {
  QUORATE_ASSERT(is_open());
  return is_paused_ ? 0 : loop_->clock().monotonic_us() - silent_since_us_;
}

// ---- output

void ServerConnection::send(std::string_view bytes) {
  if (!is_open()) return;
  if (socket_ != nullptr && output_.empty() && !is_writing() && !bytes.empty()) {
    const size_t accepted = socket_->stream->try_write(bytes);
    sent_bytes_ += accepted;
    bytes.remove_prefix(accepted);
  }
  output_ += bytes;
  flush();
}

void ServerConnection::flush() {
  if (socket_ == nullptr || output_.empty() || is_writing()) return;
  sent_bytes_ += output_.size();
  const bool is_one_piece = output_.size() <= options_.piece_bytes;
  const size_t accepted = is_one_piece ? socket_->stream->try_write(output_) : 0;
  if (accepted == output_.size()) return clear_and_trim(output_);
  writing_.swap(output_);
  unsent_ = std::string_view(writing_).substr(accepted);
  write_piece();
}

void ServerConnection::write_piece() {
  const std::string_view piece = unsent_.substr(0, options_.piece_bytes);
  unsent_.remove_prefix(piece.size());
  socket_->stream->write(piece);
}

void ServerConnection::on_drained() {
  if (unsent_.empty()) {
    clear_and_trim(writing_);
    if (options_.flushes_itself) flush();
  } else {
    write_piece();
  }
  owner_.on_written();
}

// ---- input

void ServerConnection::on_read(size_t size) {
  input_end_ += size;
  received_bytes_ += size;
  silent_since_us_ = loop_->clock().monotonic_us();
  owner_.on_input();
}

void ServerConnection::consume(size_t bytes) {
  QUORATE_ASSERT(bytes <= input_end_);
  reply_ends_.clear();
  input_end_ -= bytes;
  if (input_end_ == 0) {
    if (input_.size() > kKeptBufferBytes) clear_and_trim(input_);
  } else if (bytes != 0) {
    std::string::traits_type::move(input_.data(), input_.data() + bytes, input_end_);
  }
}

std::string ServerConnection::take_input() {
  std::string taken =
      input_end_ > options_.read_bytes ? std::exchange(input_, {}) : std::string(input());
  taken.resize(input_end_);
  consume(input_end_);
  return taken;
}

size_t ServerConnection::count_replies(size_t limit) {
  while (reply_ends_.size() < limit) {
    const size_t begin = reply_ends_.empty() ? 0 : reply_ends_.back();
    const size_t bytes = reply_bytes(input().substr(begin));
    if (bytes == 0) return reply_ends_.size();
    reply_ends_.push_back(begin + bytes);
  }
  return limit;
}

std::string_view ServerConnection::reply(size_t index) const {
  QUORATE_ASSERT(index < reply_ends_.size());
  const size_t begin = index == 0 ? 0 : reply_ends_[index - 1];
  return input().substr(begin, reply_ends_[index] - begin);
}

void ServerConnection::set_paused(bool paused) {
  if (socket_ == nullptr || std::exchange(is_paused_, paused) == paused) return;
  silent_since_us_ = loop_->clock().monotonic_us();
  if (paused) {
    socket_->stream->pause_reading();
  } else {
    socket_->stream->resume_reading();
  }
}

}  // namespace quorate::redis
