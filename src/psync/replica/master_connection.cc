#include "psync/replica/master_connection.h"

#include <utility>

#include "quorate/engine/shard_engine.h"
#include "quorate/runtime/assert.h"
#include "quorate/runtime/log.h"
#include "quorate/runtime/tls.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kSecondUs = 1'000'000;
constexpr uint64_t kAcknowledgeUs = 10'000;
// Reading from the master pauses above this many unapplied bytes of the stream, or unwritten bytes
// of the RDB file. It resumes at half of that.
constexpr size_t kWaitingBytesMax = size_t{64} << 20, kUnwrittenBytesMax = size_t{8} << 20;

}  // namespace

MasterConnection::MasterConnection(const MasterLink::Parts& parts,
                                   const MasterLinkSettings& settings, Owner& owner,
                                   MasterAddress address, std::string file)
    : parts_(parts),
      settings_(settings),
      owner_(owner),
      address_(std::move(address)),
      file_(std::move(file)) {
  connect_after(0);
}

MasterConnection::~MasterConnection() = default;

runtime::Loop& MasterConnection::loop() const { return parts_.engine.loop(); }

void MasterConnection::attach(SourceStreams& streams, SourceStreams::Master& master) {
  streams_ = &streams;
  master_ = &master;
  download_ = nullptr;
  downloaded_ = false;
  if (std::exchange(rdb_received_, false) && stream_ == nullptr) connect_after(0);
  const runtime::Status received =
      master.stream.receive(std::exchange(buffered_, {}), master_kind_);
  if (!received) owner_.on_unusable(received.error().message);
}

void MasterConnection::move_to(const MasterAddress& address) {
  QUORATE_ASSERT(master_ != nullptr);
  disconnect();
  address_ = address;
  connect_after(0);
}

void MasterConnection::close() {
  disconnect();
  retry_ = nullptr;
  download_ = nullptr;
  master_ = nullptr;
}

// ---- the connection

void MasterConnection::connect_after(uint64_t delay_us) {
  retry_ = loop().start_timer(delay_us, 0, [this] {
    const auto timer = std::move(retry_);
    connect();
  });
}

void MasterConnection::connect() {
  auto connector = parts_.connector(settings_.tls);
  if (!connector) return retry(connector.error().message);
  connecting_ = (*connector)
                    ->connect_tcp(address_.host, address_.port, settings_.timeout_s * kSecondUs,
                                  [this](auto stream) { on_connected(std::move(stream)); });
}

void MasterConnection::on_connected(runtime::Result<std::unique_ptr<runtime::Stream>> stream) {
  connecting_ = nullptr;
  if (!stream) return retry(stream.error().message);
  last_read_us_ = loop().clock().monotonic_us();
  stream_ = std::move(*stream);
  std::optional<StreamPosition> from;
  if (master_ != nullptr) {
    from = {master_->stream.applied().replication_id, master_->stream.received_offset()};
  }
  protocol_ = std::make_unique<MasterProtocol>(
      MasterProtocol::Introduction{settings_.credentials, settings_.port}, from,
      static_cast<MasterProtocol::Listener&>(*this));
  ticks_ = loop().start_timer(kSecondUs, kSecondUs, [this] { tick(); });
  stream_->start(*this);
  send();
}

void MasterConnection::on_read(size_t size) {
  if (protocol_ == nullptr) return;
  last_read_us_ = loop().clock().monotonic_us();
  stats_.last_read_ms = loop().clock().wall_ms();
  const runtime::Status result = protocol_->receive({read_.data(), size});
  if (protocol_ == nullptr) return;
  if (!result) return retry(result.error().message);
  send();
  pace_reading();
  owner_.on_progress();
}

void MasterConnection::send() {
  if (protocol_ == nullptr) return;
  unsent_ += protocol_->take_output();
  if (unsent_.empty() || !in_flight_.empty()) return;
  const size_t sent = stream_->try_write(unsent_);
  in_flight_ = unsent_.substr(sent);
  unsent_.clear();
  if (!in_flight_.empty()) stream_->write(in_flight_);
}

void MasterConnection::on_drained() {
  in_flight_.clear();
  send();
}

void MasterConnection::on_closed() {
  if (stream_ != nullptr) retry(runtime::close_reason(*stream_));
}

void MasterConnection::tick() {
  const uint64_t deadline_us = last_read_us_ + settings_.timeout_s * kSecondUs;
  if (loop().clock().monotonic_us() > deadline_us && !paused_) {
    return retry("the master has timed out");
  }
  acknowledge();
}

void MasterConnection::pace_reading() {
  if (stream_ == nullptr) return;
  size_t waiting = buffered_.size();
  if (master_ != nullptr) {
    const StreamOrder* const order = streams_->order();
    const bool awaited = order != nullptr && order->is_awaited(master_->stream);
    waiting = awaited ? 0 : master_->stream.waiting_bytes();
  }
  const size_t unwritten = download_ != nullptr ? download_->waiting_bytes() : 0;
  const size_t divisor = paused_ ? 2 : 1;
  const bool pause =
      unwritten > kUnwrittenBytesMax / divisor || waiting > kWaitingBytesMax / divisor;
  if (std::exchange(paused_, pause) == pause) return;
  last_read_us_ = loop().clock().monotonic_us();
  if (pause) {
    stream_->pause_reading();
  } else {
    stream_->resume_reading();
  }
}

// This may run inside a callback of the stream, so the stream is destroyed later.
void MasterConnection::disconnect() {
  connecting_ = nullptr;
  ticks_ = nullptr;
  ack_timer_ = nullptr;
  if (stream_ != nullptr) {
    stream_->close();
    protocol_->stop();
    loop().post([old = std::move(stream_), protocol = std::move(protocol_)] {});
  }
  linked_ = paused_ = false;
  unsent_.clear();
  in_flight_.clear();
}

// A complete RDB file is still of use, so the connection then resumes once it is attached.
void MasterConnection::retry(const std::string& reason) {
  disconnect();
  if (!rdb_received_) {
    download_ = nullptr;
    rdb_position_ = {};
    connect_after(kSecondUs);
  }
  owner_.on_broken(*this, reason);
}

// ---- full resynchronisation

void MasterConnection::on_rdb_begin(const StreamPosition& position, std::optional<uint64_t> bytes) {
  rdb_position_ = position;
  owner_.on_full_resync(*this);
  if (stream_ == nullptr) return;
  spdlog::info("Full resynchronisation with the master {}{}", address_.text(),
               bytes ? ", " + std::to_string(*bytes >> 20) + " MiB" : std::string());
  linked_ = true;
  stats_.rdb_bytes = 0;
  stats_.rdb_bytes_all = bytes.value_or(0);
  download_ =
      std::make_unique<RdbDownload>(loop(), parts_.make_disk_thread(), parts_.files,
                                    parts_.directory + "/" + file_, [this] { pace_reading(); });
}

void MasterConnection::on_rdb_bytes(std::string_view rdb) {
  download_->write(rdb);
  stats_.rdb_bytes += rdb.size();
}

void MasterConnection::on_rdb_end() {
  rdb_received_ = true;
  acknowledge();
  download_->finish([this](const auto& summary) { on_written(summary); });
}

void MasterConnection::on_written(const runtime::Result<RdbDownload::Summary>& summary) {
  if (!summary) return owner_.on_unusable("its keys cannot be stored: " + summary.error().message);
  if (summary->stream_db >= parts_.engine.settings().databases) {
    return owner_.on_unusable(std::string(kTooFewDatabases));
  }
  rdb_position_.db = static_cast<uint16_t>(summary->stream_db);
  rdb_has_keys_ = summary->has_keys;
  downloaded_ = true;
  owner_.on_downloaded(*this);
}

// ---- the replication stream

void MasterConnection::on_partial_resync(const std::string& replication_id) {
  spdlog::info("Partial resynchronisation with the master {} at offset {}", address_.text(),
               master_->stream.received_offset());
  streams_->move(*master_, address_, replication_id);
  linked_ = true;
  acknowledge();
}

void MasterConnection::on_stream_bytes(std::string_view bytes) {
  master_kind_ = protocol_->master_kind();
  if (master_ == nullptr) {
    buffered_ += bytes;
    return;
  }
  const runtime::Status received = master_->stream.receive(bytes, master_kind_);
  if (!received) owner_.on_unusable(received.error().message);
}

void MasterConnection::on_applied() {
  pace_reading();
  if (master_ == nullptr || !linked_) return;
  if (std::exchange(master_->asks_offset, false)) return acknowledge();
  // An early acknowledgement lets the master's INFO show soon that this replica has caught up.
  if (ack_timer_ != nullptr || master_->stream.applied().offset == acknowledged_) return;
  ack_timer_ = loop().start_timer(kAcknowledgeUs, 0, [this] {
    const auto timer = std::move(ack_timer_);
    acknowledge();
  });
}

// Sends REPLCONF ACK. Until the RDB file is loaded the offset is 0, which only tells the master
// that it may start the stream.
void MasterConnection::acknowledge() {
  if (!linked_ || (master_ == nullptr && !rdb_received_) || !owner_.may_acknowledge()) return;
  acknowledged_ = master_ == nullptr ? 0 : master_->stream.applied().offset;
  protocol_->acknowledge(acknowledged_);
  send();
}

}  // namespace quorate::redis
