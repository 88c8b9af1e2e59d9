#include "psync/replica/master_connection.h"

#include <utility>

#include "quorate/engine/shard_env.h"
#include "quorate/runtime/assert.h"
#include "quorate/runtime/log.h"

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

runtime::Loop& MasterConnection::loop() const { return parts_.env.loop(); }

void MasterConnection::attach(SourceStreams& streams, SourceStreams::Master& master) {
  streams_ = &streams;
  master_ = &master;
  download_ = nullptr;
  downloaded_ = false;
  if (std::exchange(rdb_received_, false) && protocol_ == nullptr) connect_after(0);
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
  retry_ = nullptr;
  loop().start_once(retry_, delay_us, [this] { connect(); });
}

void MasterConnection::connect() {
  auto connector = parts_.connector(settings_.tls);
  if (!connector) return retry(connector.error().message);
  connection_.open(loop(), **connector, address_.host, address_.port,
                   settings_.timeout_s * kSecondUs);
}

void MasterConnection::on_connected() {
  std::optional<StreamPosition> from;
  if (master_ != nullptr) {
    from = {master_->stream.applied().replication_id, master_->stream.received_offset()};
  }
  protocol_ = std::make_unique<MasterProtocol>(
      MasterProtocol::Introduction{settings_.credentials, settings_.port}, from,
      static_cast<MasterProtocol::Listener&>(*this));
  ticks_ = loop().start_timer(kSecondUs, kSecondUs, [this] { tick(); });
  connection_.send(protocol_->take_output());
}

void MasterConnection::on_input() {
  stats_.last_read_ms = loop().clock().wall_ms();
  const runtime::Status result = protocol_->receive(connection_.input());
  if (protocol_ == nullptr) return;
  if (!result) return retry(result.error().message);
  connection_.consume(connection_.input().size());
  connection_.send(protocol_->take_output());
  pace_reading();
  owner_.on_progress();
}

void MasterConnection::tick() {
  if (connection_.silent_us() > settings_.timeout_s * kSecondUs) {
    return retry("the master has timed out");
  }
  acknowledge();
}

void MasterConnection::pace_reading() {
  if (protocol_ == nullptr) return;
  size_t waiting = buffered_.size();
  if (master_ != nullptr) {
    const StreamOrder* const order = streams_->order();
    const bool awaited = order != nullptr && order->is_awaited(master_->stream);
    waiting = awaited ? 0 : master_->stream.waiting_bytes();
  }
  const size_t unwritten = download_ != nullptr ? download_->waiting_bytes() : 0;
  const size_t divisor = connection_.is_paused() ? 2 : 1;
  connection_.set_paused(unwritten > kUnwrittenBytesMax / divisor ||
                         waiting > kWaitingBytesMax / divisor);
}

// This may run inside a callback of the protocol, so the protocol is destroyed later.
void MasterConnection::disconnect() {
  connection_.close();
  ticks_ = nullptr;
  ack_timer_ = nullptr;
  linked_ = false;
  if (protocol_ == nullptr) return;
  protocol_->stop();
  loop().post([protocol = std::move(protocol_)] {});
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
  if (protocol_ == nullptr) return;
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
  download_->finish([this](const auto& summary) { on_stored(summary); });
}

void MasterConnection::on_stored(const runtime::Result<RdbDownload::Summary>& summary) {
  if (!summary) return owner_.on_unusable("its keys cannot be stored: " + summary.error().message);
  if (summary->stream_db >= parts_.env.settings().databases) {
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
  if (master_->stream.applied().offset == acknowledged_) return;
  loop().start_once(ack_timer_, kAcknowledgeUs, [this] { acknowledge(); });
}

// Sends REPLCONF ACK. Until the RDB file is loaded the offset is 0, which only tells the master
// that it may start the stream.
void MasterConnection::acknowledge() {
  if (!linked_ || (master_ == nullptr && !rdb_received_) || !owner_.may_acknowledge()) return;
  acknowledged_ = master_ == nullptr ? 0 : master_->stream.applied().offset;
  protocol_->acknowledge(acknowledged_);
  connection_.send(protocol_->take_output());
}

}  // namespace quorate::redis
