#include "tools/import/stream_reader.h"

#include "quorate/protocol/resp/command_text.h"
#include "quorate/runtime/assert.h"

namespace quorate::redis {

runtime::Status StreamReader::read(Worker& worker, const std::optional<StreamPosition>& from,
                                   Listener& listener) {
  QUORATE_ASSERT(listener_ == nullptr);
  constexpr uint64_t kTickUs = 1'000'000;
  worker_ = &worker;
  listener_ = &listener;
  position_ = from.value_or(StreamPosition());
  parser_.limits().bulk_bytes_max = INT64_MAX;
  connection_.open(worker.loop(), connector_, url_.host, url_.port, kConnectUs);
  MasterProtocol protocol({.credentials = url_.credentials, .is_backup = listener.is_backup()},
                          from, *this);
  const auto timer = worker.loop().start_timer(kTickUs, kTickUs, [this] { each_second(); });
  while (status_ && !stopped_) {
    connection_.send(protocol.take_output());
    if (connection_.input().empty()) {
      if (!connection_.is_open()) break;
      worker.wait();
      if (streaming_ && connection_.input().empty()) status_ = listener.on_idle();
      continue;
    }
    const std::string bytes = connection_.take_input();
    connection_.set_paused(false);
    if (const auto received = protocol.receive(bytes); !received) fail(received.error());
    if (status_ && streaming_) status_ = listener.on_idle();
  }
  if (!stopped_) fail(loss_);
  connection_.close();
  worker_ = nullptr;
  return status_;
}

void StreamReader::stop() {
  stopped_ = true;
  if (worker_ != nullptr) worker_->wake();
}

void StreamReader::fail(const runtime::Error& error) {
  if (status_) status_ = runtime::fail(error.code, url_.address() + ": " + error.message);
}

// Counting the ticks ignores the time in which this process was blocked or stopped.
void StreamReader::each_second() {
  if (streaming_) acknowledge();
  if (!connection_.has_connected() || connection_.is_paused()) return;
  if (++silent_s_ > kSilentSecondsMax) connection_.abort({.message = "it does not respond"});
}

// ---- the connection

void StreamReader::send(std::initializer_list<std::string_view> command) {
  QUORATE_ASSERT(streaming_);
  append_command(connection_.output(), command);
  connection_.flush();
}

void StreamReader::acknowledge() {
  QUORATE_ASSERT(streaming_);
  send({"REPLCONF", "ACK", std::to_string(listener_->acknowledged_offset(position_.offset))});
}

void StreamReader::on_input() {
  silent_s_ = 0;
  if (connection_.input().size() >= kUnreadBytesMax) connection_.set_paused(true);
  worker_->wake();
}

void StreamReader::on_lost(const runtime::Error& error) {
  loss_ = error;
  worker_->wake();
}

// ---- the protocol

void StreamReader::on_rdb_begin(const StreamPosition& position, std::optional<uint64_t> /*bytes*/) {
  position_ = position;
  status_ = listener_->on_full_sync(position);
}

void StreamReader::on_rdb_bytes(std::string_view rdb) {
  if (status_) status_ = listener_->on_rdb(rdb);
}

void StreamReader::on_rdb_end() { on_partial_resync(position_.replication_id); }

void StreamReader::on_partial_resync(const std::string& replication_id) {
  position_.replication_id = replication_id;
  streaming_ = true;
  acknowledge();
  if (status_) status_ = listener_->on_stream_begin();
}

void StreamReader::on_stream_bytes(std::string_view bytes) {
  commands_ += bytes;
  std::string_view rest = commands_;
  while (status_ && !stopped_ && !rest.empty()) {
    const ParseStatus parsed = parser_.parse(rest);
    if (parsed == ParseStatus::incomplete) break;
    if (parsed == ParseStatus::error) return fail({.message = std::string(parser_.error())});
    const std::string_view encoded = rest.substr(0, parser_.consumed());
    rest.remove_prefix(encoded.size());
    position_.offset += encoded.size();
    if (!parser_.args().empty()) status_ = listener_->on_command(parser_.args(), encoded);
  }
  commands_.erase(0, commands_.size() - rest.size());
}

}  // namespace quorate::redis
