#include "quorate/psync/replica/master_link.h"

#include <algorithm>
#include <array>
#include <spdlog/spdlog.h>
#include <utility>

#include "quorate/dispatch/engine/ask_control.h"
#include "quorate/dispatch/engine/own_key.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/session/local_client.h"
#include "quorate/dispatch/session/session_table.h"
#include "quorate/runtime/tls.h"

#include "psync/replica/left_out_counter.h"
#include "psync/replica/master_protocol.h"
#include "psync/replica/rdb_download.h"
#include "psync/replica/stream_applier.h"

namespace quorate::redis {
namespace {

using Link = MasterLinkStats::Link;

// The first ID of the link's internal clients. Ordinary clients count from 1.
constexpr uint64_t kClientIdsFrom = uint64_t{1} << 62;
constexpr uint64_t kTickUs = 1'000'000;
constexpr uint64_t kRetryFirstUs = kTickUs, kRetryMaxUs = 60 * kTickUs;
constexpr uint64_t kAcknowledgeUs = 10'000;
constexpr size_t kReadBytes = size_t{64} << 10;
// Reading from the master pauses above this many unapplied bytes of the stream, or unwritten bytes
// of the RDB file.
constexpr size_t kWaitingBytesMax = size_t{64} << 20, kUnwrittenBytesMax = size_t{8} << 20;
constexpr uint64_t kLoggedLeftOutMax = 100;  // per REPLICAOF
constexpr const char* kRdbFile = "replicaof.rdb";

// Removes the key with the stream position from all databases, when replication ends.
class OwnKeyRemoval final : public LocalClient {
 public:
  explicit OwnKeyRemoval(ShardEngine& engine)
      : LocalClient(engine.loop(), "master:0"), databases_(engine.settings().databases) {}

 private:
  void make_requests() override {
    if (std::exchange(made_, true)) return unanswered() == 0 ? close() : void();
    for (unsigned db = 0; db < databases_; ++db) {
      request({"SELECT", std::to_string(db)});
      request({"DEL", kReplicaOffsetKey});
    }
  }
  void replied(std::string_view /*reply*/) override {}
  void closed() override {}

  const unsigned databases_;
  bool made_ = false;
};

class MasterLinkImpl final : public MasterLink,
                             private runtime::StreamHandler,
                             private MasterProtocol::Listener {
 public:
  explicit MasterLinkImpl(Parts parts) : parts_(std::move(parts)) {
    parts_.engine.role().set_master_link(&stats_);
  }
  ~MasterLinkImpl() override {
    parts_.engine.role().set_master_link(nullptr);
    if (loading_ && download_ != nullptr) download_->keep_file();
    if (applier_ != nullptr) applier_->stop();
  }

  void set_view(const cluster::ClusterView& view) override;
  void apply(const MasterLinkSettings& settings) override { settings_ = settings; }

 private:
  // runtime::StreamHandler
  std::span<char> read_buffer() override { return read_; }
  void on_read(size_t size) override;
  void on_drained() override;
  void on_closed() override {
    retry(stream_ != nullptr ? runtime::close_reason(*stream_) : "the connection has ended");
  }

  // MasterProtocol::Listener
  void on_rdb_begin(const StreamPosition& position, std::optional<uint64_t> bytes) override;
  void on_rdb_bytes(std::string_view rdb) override;
  void on_rdb_end() override;
  void on_partial_resync(const std::string& replication_id) override;
  void on_stream_bytes(std::string_view bytes) override;

  runtime::Loop& loop() { return parts_.engine.loop(); }
  std::string name() const { return master_->host + ":" + std::to_string(master_->port); }
  uint64_t now_ms() { return loop().clock().wall_ms(); }

  void start();
  void stop();
  void open_applier();
  void on_position(std::optional<StreamPosition> position);
  void on_connected(runtime::Result<std::unique_ptr<runtime::Stream>> stream);
  void report_shard();
  void load_rdb(const runtime::Result<uint64_t>& stream_db);
  void on_loaded(const runtime::Status& status);
  void on_applied(uint64_t offset, bool asked);
  void acknowledge();
  void send();
  void tick();
  void maybe_resume_reading();
  void drop_link();
  void retry(const std::string& reason);
  void set_link(Link link);

  const Parts parts_;
  MasterLinkSettings settings_;
  std::optional<cluster::ReplicatedMaster> master_;  // Set while this node runs the link.
  bool has_master_ = false;  // The cluster has a master, whichever node runs the link.
  MasterLinkStats stats_;
  runtime::Progress receiving_{parts_.engine.loop().clock(), "Receiving the master's keys",
                               "bytes"};
  LeftOutCounter left_out_{parts_.engine, [this] { acknowledge(); }};
  uint64_t logged_left_out_ = 0;
  StreamApplier* applier_ = nullptr;  // its session owns it
  uint64_t clients_ = 0;
  std::unique_ptr<runtime::PendingConnection> connecting_;
  std::unique_ptr<runtime::Stream> stream_;
  std::unique_ptr<MasterProtocol> protocol_;
  std::optional<StreamPosition> position_;  // Where the incoming stream begins.
  std::unique_ptr<RdbDownload> download_;
  // True from the start of the RDB load until the position after it is stored.
  bool loading_ = false;
  uint64_t loaded_for_ = 0;  // The ReplicatedMaster::order at the start of that load.
  bool applying_ = false;    // The applier has begun to apply the stream.
  std::string buffered_;     // The bytes of the stream that arrived before that.
  bool paused_ = false;      // Reading from the master is paused.
  std::string unsent_, in_flight_;
  uint64_t last_read_us_ = 0;
  std::unique_ptr<runtime::Timer> ticks_, ack_timer_, retry_;
  uint64_t retry_us_ = kRetryFirstUs;
  std::string last_reason_;
  std::array<char, kReadBytes> read_{};
};

// ---- starting and stopping

void MasterLinkImpl::set_view(const cluster::ClusterView& view) {
  const bool had_master = std::exchange(has_master_, view.followed().has_value());
  const object::Key own = object::Key::of(kReplicaOffsetKey, 0, parts_.engine.hash_seed());
  const bool here = !view.yet_to_join() && view.self_coordinates(own.slot);
  const auto master = here ? view.followed() : std::nullopt;
  if (here && had_master && !has_master_) {
    parts_.engine.sessions().open(std::make_unique<OwnKeyRemoval>(parts_.engine),
                                  kClientIdsFrom + clients_++, InternalClient::yes);
  }
  if (master.has_value() == master_.has_value() && (!master || master->order == master_->order)) {
    return;
  }
  if (master_) spdlog::info("No longer a replica of {}", name());
  stop();
  master_ = master;
  last_reason_.clear();
  retry_us_ = kRetryFirstUs;
  if (master_) start();
}

void MasterLinkImpl::start() {
  if (loading_) return;  // on_loaded() starts again when the load has ended.
  applying_ = false;
  set_link(Link::connecting);
  open_applier();
}

void MasterLinkImpl::stop() {
  retry_ = nullptr;
  if (applier_ != nullptr) {
    std::exchange(applier_, nullptr)->stop();
    loading_ = false;  // There is an applier only after the load has ended.
  }
  drop_link();
  stats_ = {};
  logged_left_out_ = 0;
}

void MasterLinkImpl::set_link(Link link) {
  if (link != Link::up && stats_.down_since_ms == 0) stats_.down_since_ms = now_ms();
  if (link == Link::up) stats_.down_since_ms = 0;
  stats_.link = link;
  receiving_.end();
  if (link == Link::syncing) receiving_.expect(stats_.sync_bytes_all);
  stats_.receiving = receiving_.stats();
  parts_.publish_link(link == Link::up);
}

void MasterLinkImpl::open_applier() {
  StreamApplier::Handler handler;
  handler.found = [this](auto position) { on_position(std::move(position)); };
  handler.applied = [this](uint64_t offset, bool asked) { on_applied(offset, asked); };
  handler.refused = [this](const std::string& why) {
    if (++logged_left_out_ <= kLoggedLeftOutMax) spdlog::warn("{}", why);
    left_out_.count();
  };
  handler.failed = [this](const runtime::Error& error) {
    applier_ = nullptr;
    loading_ = false;
    retry(error.message);
  };
  auto applier = std::make_unique<StreamApplier>(parts_.engine, master_->order, std::move(handler));
  applier_ = applier.get();
  parts_.engine.sessions().open(std::move(applier), kClientIdsFrom + clients_++,
                                InternalClient::yes);
}

// ---- the link

void MasterLinkImpl::on_position(std::optional<StreamPosition> position) {
  if (loading_) {
    applying_ = true;
    applier_->begin(*position_);
    applier_->receive(std::exchange(buffered_, {}));
    return;
  }
  position_ = std::move(position);
  auto connector = parts_.connector(settings_.tls);
  if (!connector) return retry(connector.error().message);
  connecting_ = (*connector)
                    ->connect_tcp(master_->host, master_->port, settings_.timeout_s * kTickUs,
                                  [this](auto stream) { on_connected(std::move(stream)); });
}

void MasterLinkImpl::on_connected(runtime::Result<std::unique_ptr<runtime::Stream>> stream) {
  connecting_ = nullptr;
  if (!stream) return retry(stream.error().message);
  last_read_us_ = loop().clock().monotonic_us();
  stream_ = std::move(*stream);
  protocol_ = std::make_unique<MasterProtocol>(
      MasterProtocol::Introduction{settings_.user, settings_.password, settings_.port}, position_,
      static_cast<MasterProtocol::Listener&>(*this));
  ticks_ = loop().start_timer(kTickUs, kTickUs, [this] { tick(); });
  stream_->start(*this);
  send();
}

void MasterLinkImpl::on_read(size_t size) {
  if (protocol_ == nullptr) return;
  last_read_us_ = loop().clock().monotonic_us();
  stats_.last_io_ms = now_ms();
  const runtime::Status result = protocol_->receive({read_.data(), size});
  if (!result) return retry(result.error().message);
  send();
}

void MasterLinkImpl::send() {
  if (protocol_ == nullptr) return;
  unsent_ += protocol_->take_output();
  if (unsent_.empty() || !in_flight_.empty()) return;
  const size_t sent = stream_->try_write(unsent_);
  in_flight_ = unsent_.substr(sent);
  unsent_.clear();
  if (!in_flight_.empty()) stream_->write(in_flight_);
}

void MasterLinkImpl::on_drained() {
  in_flight_.clear();
  send();
}

void MasterLinkImpl::tick() {
  if (loop().clock().monotonic_us() > last_read_us_ + settings_.timeout_s * kTickUs && !paused_) {
    return retry("the master has timed out");
  }
  // Other nodes may have missed the last update.
  if (stats_.link == Link::up) parts_.publish_link(true);
  acknowledge();
}

// This may run inside a callback of the stream, so the stream is destroyed later.
void MasterLinkImpl::drop_link() {
  connecting_ = nullptr;
  ticks_ = nullptr;
  ack_timer_ = nullptr;
  if (stream_ != nullptr) {
    stream_->close();
    loop().post([old = std::move(stream_), protocol = std::move(protocol_)] {});
  }
  paused_ = false;
  unsent_.clear();
  in_flight_.clear();
  if (loading_) return;
  download_ = nullptr;
  position_.reset();
  buffered_.clear();
}

void MasterLinkImpl::retry(const std::string& reason) {
  if (!master_ || retry_ != nullptr) return;
  if (std::exchange(last_reason_, reason) != reason) {
    spdlog::warn("The master {} cannot be replicated now; retrying: {}", name(), reason);
  }
  drop_link();
  if (loading_) return;  // The RDB file is complete, so the link resumes after its load.
  if (applier_ != nullptr) std::exchange(applier_, nullptr)->stop();
  applying_ = false;
  set_link(Link::connecting);
  retry_ = loop().start_timer(retry_us_, 0, [this] {
    const auto timer = std::move(retry_);
    start();
  });
}

void MasterLinkImpl::report_shard() {
  const bool is_shard = protocol_->master_is_shard();
  if (is_shard) {
    spdlog::warn(
        "The master {} is a node of a Redis Cluster: only the keys of its own slots are "
        "replicated. To copy the whole cluster use quorate-server --import",
        name());
  }
  const auto& known = parts_.engine.cluster().view().followed();
  if (!known || known->is_shard == is_shard) return;
  change_settings(
      parts_.engine,
      [order = master_->order, is_shard](const cluster::MemberList& members) {
        return cluster::ReplicatedMaster::shard_setting(members, order, is_shard);
      },
      [](const runtime::Status&) {});
}

// ---- full resynchronisation

void MasterLinkImpl::on_rdb_begin(const StreamPosition& position, std::optional<uint64_t> bytes) {
  spdlog::info("Full resynchronisation with the master {}{}", name(),
               bytes ? ", " + std::to_string(*bytes >> 20) + " MiB" : std::string());
  report_shard();
  position_ = position;
  stats_.replication_id = position.replication_id;
  stats_.offset = stats_.read_offset = position.offset;
  stats_.sync_bytes = 0;
  stats_.sync_bytes_all = bytes.value_or(0);
  set_link(Link::syncing);
  if (applier_ != nullptr) std::exchange(applier_, nullptr)->stop();
  download_ = std::make_unique<RdbDownload>(loop(), parts_.make_disk_thread(), parts_.files,
                                            parts_.directory + "/" + kRdbFile,
                                            [this] { maybe_resume_reading(); });
}

void MasterLinkImpl::on_rdb_bytes(std::string_view rdb) {
  download_->write(rdb);
  stats_.sync_bytes += rdb.size();
  receiving_.advance(rdb.size());
  stats_.receiving = receiving_.stats();
  if (download_->waiting_bytes() <= kUnwrittenBytesMax || std::exchange(paused_, true)) return;
  stream_->pause_reading();
}

void MasterLinkImpl::maybe_resume_reading() {
  const size_t unwritten = download_ != nullptr ? download_->waiting_bytes() : 0;
  const size_t waiting = buffered_.size() + (applier_ != nullptr ? applier_->waiting_bytes() : 0);
  const bool backed_up = unwritten > kUnwrittenBytesMax / 2 || waiting > kWaitingBytesMax / 2;
  if (!paused_ || backed_up || stream_ == nullptr) return;
  paused_ = false;
  last_read_us_ = loop().clock().monotonic_us();
  stream_->resume_reading();
}

void MasterLinkImpl::on_rdb_end() {
  set_link(Link::loading);
  acknowledge();
  download_->finish([this](const auto& stream_db) { load_rdb(stream_db); });
}

void MasterLinkImpl::load_rdb(const runtime::Result<uint64_t>& stream_db) {
  if (!stream_db || *stream_db >= parts_.engine.settings().databases) {
    retry_us_ = std::min(retry_us_ * 2, kRetryMaxUs);
    return retry(stream_db ? std::string(kTooFewDatabases)
                           : "its keys cannot be stored: " + stream_db.error().message);
  }
  position_->db = static_cast<uint16_t>(*stream_db);
  left_out_.save();  // Saved after the load, these would be added to the count of the new keys.
  loading_ = true;
  loaded_for_ = master_->order;
  spdlog::warn("All local keys are replaced by those of the master {}", name());
  ServerControl& control = parts_.engine.control();
  control.executor().post([this, &control] {
    control.load_dump(kRdbFile, [this](const runtime::Status& status) {
      loop().post([this, status] { on_loaded(status); });
    });
  });
}

void MasterLinkImpl::on_loaded(const runtime::Status& status) {
  download_ = nullptr;
  if (!master_ || master_->order != loaded_for_) {
    loading_ = false;
    drop_link();
    return master_ ? start() : void();
  }
  if (status) return open_applier();
  loading_ = false;
  retry_us_ = std::min(retry_us_ * 2, kRetryMaxUs);
  retry(status.error().message);
}

// ---- the replication stream

void MasterLinkImpl::on_partial_resync(const std::string& replication_id) {
  spdlog::info("Partial resynchronisation with the master {} at offset {}", name(),
               position_->offset);
  report_shard();
  position_->replication_id = replication_id;
  stats_.replication_id = replication_id;
  stats_.offset = stats_.read_offset = position_->offset;
  protocol_->acknowledge(position_->offset);
  applying_ = true;
  applier_->begin(*position_);
  set_link(Link::up);
  last_reason_.clear();
  retry_us_ = kRetryFirstUs;
}

void MasterLinkImpl::on_stream_bytes(std::string_view bytes) {
  stats_.read_offset += bytes.size();
  applying_ ? applier_->receive(bytes) : void(buffered_ += bytes);
  const size_t waiting =
      applier_ != nullptr && applying_ ? applier_->waiting_bytes() : buffered_.size();
  if (waiting <= kWaitingBytesMax || stream_ == nullptr || std::exchange(paused_, true)) return;
  stream_->pause_reading();
}

void MasterLinkImpl::on_applied(uint64_t offset, bool asked) {
  stats_.offset = offset;
  if (std::exchange(loading_, false)) {  // The position after the RDB file is now stored.
    spdlog::info("The RDB file of {} is loaded; applying its replication stream", name());
    set_link(Link::up);
    last_reason_.clear();
    retry_us_ = kRetryFirstUs;
    if (stream_ == nullptr) return retry("the connection has ended while keys were loaded");
  }
  maybe_resume_reading();
  if (asked) return acknowledge();
  // An early acknowledgement lets the master's INFO show soon that this replica has caught up.
  if (ack_timer_ != nullptr) return;
  ack_timer_ = loop().start_timer(kAcknowledgeUs, 0, [this] {
    const auto timer = std::move(ack_timer_);
    acknowledge();
  });
}

// Sends REPLCONF ACK. While the RDB file is loaded the offset is 0, which only tells the master
// that it may start the stream.
void MasterLinkImpl::acknowledge() {
  if (protocol_ == nullptr || (stats_.link != Link::up && stats_.link != Link::loading)) return;
  // An operator who sees at the master that the replica has caught up must also see the losses.
  if (left_out_.is_unreported()) return;
  protocol_->acknowledge(stats_.link == Link::loading ? 0 : stats_.offset);
  send();
}

}  // namespace

std::unique_ptr<MasterLink> MasterLink::make(Parts parts) {
  return std::make_unique<MasterLinkImpl>(std::move(parts));
}

}  // namespace quorate::redis
