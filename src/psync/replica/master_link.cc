#include "quorate/psync/replica/master_link.h"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "quorate/engine/own_key.h"
#include "quorate/engine/shard_env.h"
#include "quorate/runtime/events.h"
#include "quorate/runtime/log.h"
#include "quorate/session/internal/local_client.h"
#include "quorate/session/session_table.h"

#include "psync/replica/left_out_counter.h"
#include "psync/replica/master_set.h"
#include "psync/replica/stream_applier.h"

namespace quorate::redis {
namespace {

using Link = MasterLinkStats::Link;

// The first ID of the link's internal clients. Ordinary clients count from 1.
constexpr uint64_t kClientIdsFrom = uint64_t{1} << 62;
constexpr uint64_t kTickUs = 1'000'000;
constexpr uint64_t kRetryFirstUs = kTickUs, kRetryMaxUs = 60 * kTickUs;
constexpr uint64_t kLoggedLeftOutMax = 100;  // per REPLICAOF

// Removes the key with the stream position when replication ends. SWAPDB may have moved it to any
// database.
class OwnKeyRemoval final : public LocalClient {
 public:
  explicit OwnKeyRemoval(ShardEnv& env)
      : LocalClient(env.loop(), "master:0"), databases_(env.settings().databases) {}

 private:
  void make_requests() override {
    if (std::exchange(made_, true)) {
      if (unanswered() == 0) close();
      return;
    }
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

class MasterLinkImpl final : public MasterLink {
 public:
  explicit MasterLinkImpl(Parts parts) : parts_(std::move(parts)) {
    parts_.env.role().set_master_link(&stats_);
  }
  ~MasterLinkImpl() override {
    parts_.env.role().set_master_link(nullptr);
    for (const auto& download : loading_files_) download->keep_file();
    stop_applier();
  }

  void set_view(const cluster::ClusterView& view) override;
  void apply(const MasterLinkSettings& settings) override {
    const bool had_tls = std::exchange(settings_, settings).tls;
    if (settings.tls && !had_tls && masters_ != nullptr) retry("tls-replication was turned on");
  }

 private:
  runtime::Loop& loop() { return parts_.env.loop(); }
  MasterAddress named() const { return {master_->host, master_->port}; }

  void start();
  void stop();
  void open_applier();
  void stop_applier();
  void on_position(std::optional<SourcePosition> position);
  void connect(std::optional<SourcePosition> position);
  void load();
  void on_loaded(const runtime::Status& status);
  void on_applied();
  void warn(const std::string& reason);
  void retry(const std::string& reason, bool full_resync = false);
  void update_stats();

  const Parts parts_;
  MasterLinkSettings settings_;
  std::optional<cluster::ReplicatedMaster> master_;  // Set while this node runs the link.
  bool has_master_ = false;  // The cluster has a master, whichever node runs the link.
  MasterLinkStats stats_;
  runtime::Progress receiving_{parts_.env.loop().clock(), "Receiving the master's keys", "bytes"};
  LeftOutCounter left_out_{parts_.env, [this] {
                             if (masters_ != nullptr) masters_->acknowledge();
                           }};
  uint64_t logged_left_out_ = 0;
  StreamApplier* applier_ = nullptr;  // its session owns it
  uint64_t clients_ = 0;
  std::unique_ptr<MasterSet> masters_;
  std::set<MasterAddress> cluster_nodes_;  // The node that REPLICAOF has named may be gone.
  bool ignores_position_ = false;          // The stored position is of no use.
  // Not empty while the RDB files are being loaded. A load cannot be cancelled.
  std::vector<std::unique_ptr<RdbDownload>> loading_files_;
  bool loading_ = false;  // From the start of that load until the position after it is stored.
  std::unique_ptr<runtime::Timer> ticks_, retry_;
  uint64_t retry_us_ = kRetryFirstUs;
  std::string last_reason_;
};

// ---- starting and stopping

void MasterLinkImpl::set_view(const cluster::ClusterView& view) {
  const bool had_master = std::exchange(has_master_, view.followed().has_value());
  const object::Key own = object::Key::of(kReplicaOffsetKey, 0, parts_.env.hash_seed());
  const bool here = !view.yet_to_join() && view.self_leads(own.slot);
  const auto master = here ? view.followed() : std::nullopt;
  if (here && had_master && !has_master_) {
    parts_.sessions.open(std::make_unique<OwnKeyRemoval>(parts_.env), kClientIdsFrom + clients_++,
                         InternalClient::yes);
  }
  if (master.has_value() == master_.has_value() && (!master || master->order == master_->order)) {
    return;
  }
  if (master_) spdlog::info("No longer a replica of {}", named().text());
  stop();
  master_ = master;
  stats_ = {};
  parts_.env.role().share_link_state();
  logged_left_out_ = 0;
  cluster_nodes_.clear();
  ignores_position_ = false;
  last_reason_.clear();
  retry_us_ = kRetryFirstUs;
  if (master_) start();
}

void MasterLinkImpl::start() {
  update_stats();
  if (!loading_files_.empty()) return;  // on_loaded() starts again when the load has ended.
  // Other nodes may have missed the last update.
  ticks_ = loop().start_timer(kTickUs, kTickUs,
                              [this] { parts_.publish_link(stats_.link == Link::up); });
  open_applier();
}

// This may run inside a callback of the masters, so they are destroyed later.
void MasterLinkImpl::stop() {
  retry_ = nullptr;
  ticks_ = nullptr;
  loading_ = false;
  stop_applier();
  if (masters_ == nullptr) return;
  cluster_nodes_ = masters_->cluster_nodes();
  masters_->close();
  loop().post([old = std::move(masters_)] {});
}

void MasterLinkImpl::warn(const std::string& reason) {
  if (std::exchange(last_reason_, reason) == reason) return;
  spdlog::warn("The master {} cannot be replicated now; retrying: {}", named().text(), reason);
}

// Each attempt may cost the master a fork, so the pause grows until the link is up again.
void MasterLinkImpl::retry(const std::string& reason, bool full_resync) {
  warn(full_resync ? "a full resynchronisation is needed, because " + reason : reason);
  ignores_position_ = ignores_position_ || full_resync;
  const bool has_forked = masters_ != nullptr && (masters_->streams() == nullptr || loading_);
  if (has_forked) retry_us_ = std::min(retry_us_ * 2, kRetryMaxUs);
  stop();
  update_stats();
  loop().start_once(retry_, retry_us_, [this] { start(); });
}

void MasterLinkImpl::update_stats() {
  const Link before = std::exchange(stats_.link, Link::connecting);
  const uint64_t sync_bytes_before = before == Link::syncing ? stats_.sync_bytes : 0;
  stats_.masters_up = 0;
  if (masters_ != nullptr) masters_->fill(stats_);
  if (loading_) stats_.link = Link::loading;
  if (stats_.link != before) {
    receiving_.end();
    if (stats_.link == Link::syncing) receiving_.expect(stats_.sync_bytes_all);
    if (stats_.link == Link::up) {
      stats_.down_since_ms = 0;
      last_reason_.clear();
      retry_us_ = kRetryFirstUs;
    } else if (stats_.down_since_ms == 0) {
      stats_.down_since_ms = loop().clock().wall_ms();
    }
    parts_.env.role().share_link_state();
    parts_.publish_link(stats_.link == Link::up);
  }
  if (stats_.link == Link::syncing && stats_.sync_bytes > sync_bytes_before) {
    receiving_.advance(stats_.sync_bytes - sync_bytes_before);
  }
  if (stats_.link != before || stats_.link == Link::syncing) stats_.receiving = receiving_.stats();
}

// ---- the applier

void MasterLinkImpl::open_applier() {
  StreamApplier::Handler handler;
  handler.found = [this](auto position) { on_position(std::move(position)); };
  handler.applied = [this] { on_applied(); };
  handler.refused = [this](const std::string& why) {
    if (++logged_left_out_ <= kLoggedLeftOutMax) spdlog::warn("{}", why);
    left_out_.count();
  };
  handler.failed = [this](const runtime::Error& error, StreamApplier::Recovery recovery) {
    applier_ = nullptr;
    retry(error.message, recovery == StreamApplier::Recovery::full_resync);
  };
  auto applier = std::make_unique<StreamApplier>(parts_.env, master_->order, std::move(handler));
  applier_ = applier.get();
  parts_.sessions.open(std::move(applier), kClientIdsFrom + clients_++, InternalClient::yes);
}

void MasterLinkImpl::stop_applier() {
  if (applier_ != nullptr) std::exchange(applier_, nullptr)->stop();
}

void MasterLinkImpl::on_position(std::optional<SourcePosition> position) {
  if (ignores_position_) position.reset();
  if (loading_) {
    masters_->begin_streams();
  } else {
    connect(std::move(position));
  }
  if (masters_ != nullptr && masters_->streams() != nullptr) applier_->begin(*masters_->streams());
}

void MasterLinkImpl::on_applied() {
  if (std::exchange(loading_, false)) {
    spdlog::info("The RDB file of {} is loaded; applying its replication stream", named().text());
  }
  update_stats();
  masters_->on_applied();
}

// ---- the masters

void MasterLinkImpl::connect(std::optional<SourcePosition> position) {
  MasterSet::Handler handler;
  handler.changed = [this] {
    update_stats();
    if (applier_ != nullptr) applier_->go_on();
  };
  handler.streams_end = [this] {
    stop_applier();
    loading_ = false;
  };
  handler.downloaded = [this] { load(); };
  handler.delayed = [this](const std::string& reason) {
    warn(reason);
    update_stats();
  };
  handler.failed = [this](const std::string& why, bool full_resync) { retry(why, full_resync); };
  // An operator who sees at the master that the replica has caught up must also see the losses.
  handler.may_acknowledge = [this] { return !left_out_.is_unreported(); };
  masters_ = std::make_unique<MasterSet>(
      parts_, settings_, MasterSet::Start{named(), std::move(position), cluster_nodes_},
      std::move(handler));
}

void MasterLinkImpl::load() {
  stop_applier();
  left_out_.save();  // Saved after the load, these would be added to the count of the new keys.
  MasterSet::RdbFiles files = masters_->take_rdb_files();
  loading_files_ = std::move(files.downloads);
  loading_ = true;
  update_stats();
  runtime::log_event(
      runtime::EventKind::restore, runtime::Severity::warning,
      fmt::format("All local keys are replaced by those of the master {}", named().text()));
  ServerControl& control = parts_.env.control();
  control.executor().post([this, &control, names = std::move(files.names)] {
    control.load_dump(names, [this](const runtime::Status& status) {
      loop().post([this, status] { on_loaded(status); });
    });
  });
}

void MasterLinkImpl::on_loaded(const runtime::Status& status) {
  loading_files_.clear();
  if (!loading_) {  // The link was stopped meanwhile.
    if (master_ && retry_ == nullptr) start();
    return;
  }
  if (!status) return retry(status.error().message);
  ignores_position_ = false;
  open_applier();
}

}  // namespace

std::unique_ptr<MasterLink> MasterLink::make(Parts parts) {
  return std::make_unique<MasterLinkImpl>(std::move(parts));
}

}  // namespace quorate::redis
