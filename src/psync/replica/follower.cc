#include "quorate/psync/replica/follower.h"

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
#include "psync/replica/stream_feed.h"

namespace quorate::redis {
namespace {

using Link = MasterLinkStats::Link;

// Of the clients that the process is itself; others count from 1.
constexpr uint64_t kClientIdsFrom = uint64_t{1} << 62;
constexpr uint64_t kTickUs = 1'000'000;
constexpr uint64_t kRetryFirstUs = kTickUs, kRetryMaxUs = 60 * kTickUs;
constexpr uint64_t kAcknowledgeUs = 10'000;
constexpr size_t kReadBytes = size_t{64} << 10;
// Of the stream and of keys, beyond which the master has to wait.
constexpr size_t kWaitingBytesMax = size_t{64} << 20, kUnwrittenBytesMax = size_t{8} << 20;
constexpr uint64_t kLoggedLeftOutMax = 100;  // per REPLICAOF
constexpr const char* kKeysFile = "replicaof.rdb";

// Removes the server's own key from all databases, once nothing is followed.
class OwnKeyRemoval final : public LocalClient {
 public:
  explicit OwnKeyRemoval(ShardEngine& engine)
      : LocalClient(engine.loop(), "master:0"), databases_(engine.settings().databases) {}

 private:
  void make_requests() override {
    if (std::exchange(made_, true)) return unanswered() == 0 ? close() : void();
    for (unsigned db = 0; db < databases_; ++db) {
      request({"SELECT", std::to_string(db)});
      request({"DEL", kOwnKey});
    }
  }
  void replied(std::string_view /*reply*/) override {}
  void closed() override {}

  const unsigned databases_;
  bool made_ = false;
};

class FollowerOfMaster final : public Follower,
                               private runtime::StreamHandler,
                               private MasterProtocol::Listener {
 public:
  explicit FollowerOfMaster(Parts parts) : parts_(std::move(parts)) {
    parts_.engine.role().set_master_link(&stats_);
  }
  ~FollowerOfMaster() override {
    parts_.engine.role().set_master_link(nullptr);
    if (loading_ && keys_ != nullptr) keys_->leave();
    if (feed_ != nullptr) feed_->stop();
  }

  void set_view(const cluster::ClusterView& view) override;
  void apply(const FollowerSettings& settings) override { settings_ = settings; }

 private:
  // runtime::StreamHandler
  std::span<char> read_buffer() override { return read_; }
  void on_read(size_t size) override;
  void on_drained() override;
  void on_closed() override {
    retry(stream_ != nullptr ? runtime::close_reason(*stream_) : "the connection has ended");
  }

  // MasterProtocol::Listener
  void keys_begin(const StreamPosition& behind, std::optional<uint64_t> bytes) override;
  void keys_come(std::string_view rdb) override;
  void keys_end() override;
  void stream_goes_on(const std::string& replication_id) override;
  void stream_comes(std::string_view bytes) override;

  runtime::Loop& loop() { return parts_.engine.loop(); }
  std::string name() const { return master_->host + ":" + std::to_string(master_->port); }
  uint64_t now_ms() { return loop().clock().wall_ms(); }

  void start();
  void stop();
  void open_feed();
  void found(std::optional<StreamPosition> position);
  void connected(runtime::Result<std::unique_ptr<runtime::Stream>> stream);
  void report_shard();
  void load_keys(const runtime::Result<uint64_t>& stream_db);
  void loaded(const runtime::Status& status);
  void applied(uint64_t offset, bool asked);
  void acknowledge();
  void send();
  void tick();
  void let_come();
  void drop_link();
  void retry(const std::string& reason);
  void set_link(Link link);

  const Parts parts_;
  FollowerSettings settings_;
  std::optional<cluster::FollowedMaster> master_;  // that this node follows
  bool followed_ = false;                          // by any node
  MasterLinkStats stats_;
  runtime::Progress receiving_{parts_.engine.loop().clock(), "Receiving the master's keys",
                               "bytes"};
  LeftOutCounter left_out_{parts_.engine, [this] { acknowledge(); }};
  uint64_t logged_left_out_ = 0;
  StreamFeed* feed_ = nullptr;  // its session owns it
  uint64_t clients_ = 0;
  std::unique_ptr<runtime::PendingConnection> connecting_;
  std::unique_ptr<runtime::Stream> stream_;
  std::unique_ptr<MasterProtocol> dialog_;
  std::optional<StreamPosition> position_;  // where the stream goes on that comes
  std::unique_ptr<RdbDownload> keys_;
  bool loading_ = false;     // the master's keys, until the position behind them is kept
  uint64_t loaded_for_ = 0;  // FollowedMaster::order
  bool begun_ = false;       // feed_ repeats the stream
  std::string early_;        // of the stream, before the keys are there
  bool paused_ = false;      // the master waits
  std::string unsent_, in_flight_;
  uint64_t heard_us_ = 0;
  std::unique_ptr<runtime::Timer> ticks_, soon_, retry_;
  uint64_t retry_us_ = kRetryFirstUs;
  std::string last_reason_;
  std::array<char, kReadBytes> read_{};
};

// ---- whether this node follows

void FollowerOfMaster::set_view(const cluster::ClusterView& view) {
  const bool was_followed = std::exchange(followed_, view.followed().has_value());
  const object::Key own = object::Key::of(kOwnKey, 0, parts_.engine.hash_seed());
  const bool here = !view.yet_to_join() && view.self_coordinates(own.slot);
  const auto master = here ? view.followed() : std::nullopt;
  if (here && was_followed && !followed_) {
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

void FollowerOfMaster::start() {
  if (loading_) return;  // goes on when that has ended
  begun_ = false;
  set_link(Link::connecting);
  open_feed();
}

void FollowerOfMaster::stop() {
  retry_ = nullptr;
  if (feed_ != nullptr) {
    std::exchange(feed_, nullptr)->stop();
    loading_ = false;  // that has ended
  }
  drop_link();
  stats_ = {};
  logged_left_out_ = 0;
}

void FollowerOfMaster::set_link(Link link) {
  if (link != Link::up && stats_.down_since_ms == 0) stats_.down_since_ms = now_ms();
  if (link == Link::up) stats_.down_since_ms = 0;
  stats_.link = link;
  receiving_.end();
  if (link == Link::syncing) receiving_.expect(stats_.sync_bytes_all);
  stats_.receiving = receiving_.stats();
  parts_.tell_link(link == Link::up);
}

void FollowerOfMaster::open_feed() {
  StreamFeed::Handler handler;
  handler.found = [this](auto position) { found(std::move(position)); };
  handler.applied = [this](uint64_t offset, bool asked) { applied(offset, asked); };
  handler.refused = [this](const std::string& why) {
    if (++logged_left_out_ <= kLoggedLeftOutMax) spdlog::warn("{}", why);
    left_out_.count();
  };
  handler.failed = [this](const runtime::Error& error) {
    feed_ = nullptr;
    loading_ = false;
    retry(error.message);
  };
  auto feed = std::make_unique<StreamFeed>(parts_.engine, master_->order, std::move(handler));
  feed_ = feed.get();
  parts_.engine.sessions().open(std::move(feed), kClientIdsFrom + clients_++, InternalClient::yes);
}

// ---- the link

void FollowerOfMaster::found(std::optional<StreamPosition> position) {
  if (loading_) {
    begun_ = true;
    feed_->begin(*position_);
    feed_->take(std::exchange(early_, {}));
    return;
  }
  position_ = std::move(position);
  auto connector = parts_.connector(settings_.tls);
  if (!connector) return retry(connector.error().message);
  connecting_ = (*connector)
                    ->connect_tcp(master_->host, master_->port, settings_.timeout_s * kTickUs,
                                  [this](auto stream) { connected(std::move(stream)); });
}

void FollowerOfMaster::connected(runtime::Result<std::unique_ptr<runtime::Stream>> stream) {
  connecting_ = nullptr;
  if (!stream) return retry(stream.error().message);
  heard_us_ = loop().clock().monotonic_us();
  stream_ = std::move(*stream);
  dialog_ = std::make_unique<MasterProtocol>(
      MasterProtocol::Introduction{settings_.user, settings_.password, settings_.port}, position_,
      static_cast<MasterProtocol::Listener&>(*this));
  ticks_ = loop().start_timer(kTickUs, kTickUs, [this] { tick(); });
  stream_->start(*this);
  send();
}

void FollowerOfMaster::on_read(size_t size) {
  if (dialog_ == nullptr) return;
  heard_us_ = loop().clock().monotonic_us();
  stats_.heard_ms = now_ms();
  const runtime::Status taken = dialog_->receive({read_.data(), size});
  if (!taken) return retry(taken.error().message);
  send();
}

void FollowerOfMaster::send() {
  if (dialog_ == nullptr) return;
  unsent_ += dialog_->take_output();
  if (unsent_.empty() || !in_flight_.empty()) return;
  const size_t sent = stream_->try_write(unsent_);
  in_flight_ = unsent_.substr(sent);
  unsent_.clear();
  if (!in_flight_.empty()) stream_->write(in_flight_);
}

void FollowerOfMaster::on_drained() {
  in_flight_.clear();
  send();
}

void FollowerOfMaster::tick() {
  if (loop().clock().monotonic_us() > heard_us_ + settings_.timeout_s * kTickUs && !paused_) {
    return retry("the master says nothing");
  }
  if (stats_.link == Link::up) parts_.tell_link(true);  // they may have missed it
  acknowledge();
}

// Whoever is called by the stream may be in its midst.
void FollowerOfMaster::drop_link() {
  connecting_ = nullptr;
  ticks_ = nullptr;
  soon_ = nullptr;
  if (stream_ != nullptr) {
    stream_->close();
    loop().post([old = std::move(stream_), dialog = std::move(dialog_)] {});
  }
  paused_ = false;
  unsent_.clear();
  in_flight_.clear();
  if (loading_) return;
  keys_ = nullptr;
  position_.reset();
  early_.clear();
}

void FollowerOfMaster::retry(const std::string& reason) {
  if (!master_ || retry_ != nullptr) return;
  if (std::exchange(last_reason_, reason) != reason) {
    spdlog::warn("The master {} cannot be followed now, and is tried again: {}", name(), reason);
  }
  drop_link();
  if (loading_) return;  // the keys are whole: then the stream goes on behind them
  if (feed_ != nullptr) std::exchange(feed_, nullptr)->stop();
  begun_ = false;
  set_link(Link::connecting);
  retry_ = loop().start_timer(retry_us_, 0, [this] {
    const auto timer = std::move(retry_);
    start();
  });
}

void FollowerOfMaster::report_shard() {
  const bool is_shard = dialog_->master_is_shard();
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
        return cluster::FollowedMaster::shard_setting(members, order, is_shard);
      },
      [](const runtime::Status&) {});
}

// ---- all keys

void FollowerOfMaster::keys_begin(const StreamPosition& behind, std::optional<uint64_t> bytes) {
  spdlog::info("The master {} sends all keys{}", name(),
               bytes ? ", " + std::to_string(*bytes >> 20) + " MiB" : std::string());
  report_shard();
  position_ = behind;
  stats_.replication_id = behind.replication_id;
  stats_.offset = stats_.read_offset = behind.offset;
  stats_.sync_bytes = 0;
  stats_.sync_bytes_all = bytes.value_or(0);
  set_link(Link::syncing);
  if (feed_ != nullptr) std::exchange(feed_, nullptr)->stop();
  keys_ = std::make_unique<RdbDownload>(loop(), parts_.make_disk_thread(), parts_.files,
                                        parts_.directory + "/" + kKeysFile, [this] { let_come(); });
}

void FollowerOfMaster::keys_come(std::string_view rdb) {
  keys_->write(rdb);
  stats_.sync_bytes += rdb.size();
  receiving_.advance(rdb.size());
  stats_.receiving = receiving_.stats();
  if (keys_->waiting_bytes() <= kUnwrittenBytesMax || std::exchange(paused_, true)) return;
  stream_->pause_reading();
}

void FollowerOfMaster::let_come() {
  const size_t unwritten = keys_ != nullptr ? keys_->waiting_bytes() : 0;
  const size_t waiting = early_.size() + (feed_ != nullptr ? feed_->waiting_bytes() : 0);
  const bool much = unwritten > kUnwrittenBytesMax / 2 || waiting > kWaitingBytesMax / 2;
  if (!paused_ || much || stream_ == nullptr) return;
  paused_ = false;
  heard_us_ = loop().clock().monotonic_us();
  stream_->resume_reading();
}

void FollowerOfMaster::keys_end() {
  set_link(Link::loading);
  acknowledge();
  keys_->finish([this](const auto& stream_db) { load_keys(stream_db); });
}

void FollowerOfMaster::load_keys(const runtime::Result<uint64_t>& stream_db) {
  if (!stream_db || *stream_db >= parts_.engine.settings().databases) {
    retry_us_ = std::min(retry_us_ * 2, kRetryMaxUs);
    return retry(stream_db ? std::string(kTooFewDatabases)
                           : "its keys cannot be stored: " + stream_db.error().message);
  }
  position_->db = static_cast<uint16_t>(*stream_db);
  left_out_.save();  // Saved after the load, these would be added to the count of the new keys.
  loading_ = true;
  loaded_for_ = master_->order;
  spdlog::warn("All keys that are here are replaced by those of {}", name());
  ServerControl& control = parts_.engine.control();
  control.executor().post([this, &control] {
    control.load_dump(kKeysFile, [this](const runtime::Status& status) {
      loop().post([this, status] { loaded(status); });
    });
  });
}

void FollowerOfMaster::loaded(const runtime::Status& status) {
  keys_ = nullptr;
  if (!master_ || master_->order != loaded_for_) {
    loading_ = false;
    drop_link();
    return master_ ? start() : void();
  }
  if (status) return open_feed();
  loading_ = false;
  retry_us_ = std::min(retry_us_ * 2, kRetryMaxUs);
  retry(status.error().message);
}

// ---- the stream

void FollowerOfMaster::stream_goes_on(const std::string& replication_id) {
  spdlog::info("The master {} goes on at {}", name(), position_->offset);
  report_shard();
  position_->replication_id = replication_id;
  stats_.replication_id = replication_id;
  stats_.offset = stats_.read_offset = position_->offset;
  dialog_->acknowledge(position_->offset);
  begun_ = true;
  feed_->begin(*position_);
  set_link(Link::up);
  last_reason_.clear();
  retry_us_ = kRetryFirstUs;
}

void FollowerOfMaster::stream_comes(std::string_view bytes) {
  stats_.read_offset += bytes.size();
  begun_ ? feed_->take(bytes) : void(early_ += bytes);
  const size_t waiting = feed_ != nullptr && begun_ ? feed_->waiting_bytes() : early_.size();
  if (waiting <= kWaitingBytesMax || stream_ == nullptr || std::exchange(paused_, true)) return;
  stream_->pause_reading();
}

void FollowerOfMaster::applied(uint64_t offset, bool asked) {
  stats_.offset = offset;
  if (std::exchange(loading_, false)) {  // the position behind the keys is kept
    spdlog::info("The keys of {} are here, and its stream is followed", name());
    set_link(Link::up);
    last_reason_.clear();
    retry_us_ = kRetryFirstUs;
    if (stream_ == nullptr) return retry("the connection has ended while keys were loaded");
  }
  let_come();
  if (asked) return acknowledge();
  // So that INFO of the master says soon that all is here.
  if (soon_ != nullptr) return;
  soon_ = loop().start_timer(kAcknowledgeUs, 0, [this] {
    const auto timer = std::move(soon_);
    acknowledge();
  });
}

// While keys are loaded nothing is here yet: the master only hears that its stream may begin.
void FollowerOfMaster::acknowledge() {
  if (dialog_ == nullptr || (stats_.link != Link::up && stats_.link != Link::loading)) return;
  // An operator who sees at the master that the replica has caught up must also see the losses.
  if (left_out_.is_unreported()) return;
  dialog_->acknowledge(stats_.link == Link::loading ? 0 : stats_.offset);
  send();
}

}  // namespace

std::unique_ptr<Follower> Follower::make(Parts parts) {
  return std::make_unique<FollowerOfMaster>(std::move(parts));
}

}  // namespace quorate::redis
