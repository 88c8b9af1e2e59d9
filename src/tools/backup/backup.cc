// quorate-server --backup keeps one Recording running, and a second one while a new base replaces
// the old, so that no second is missing between two generations.
#include <algorithm>
#include <cerrno>
#include <memory>
#include <optional>
#include <utility>

#include "quorate/tools/backup/backup_tools.h"

#include "tools/backup/recording.h"
#include "tools/backup/source_nodes.h"
#include "tools/import/remote_server.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kBackupTickUs = 1'000'000;
constexpr uint64_t kReconnectFirstUs = 100'000, kReconnectMaxUs = 5'000'000;
// After this time without a restore point, the backup checks whether another node is better.
constexpr uint64_t kBackupStalledUs = 15'000'000;
constexpr uint64_t kNewBaseRetryUs = 60'000'000;
// A new base is also due when the increments exceed both of these, to limit the time of a restore.
constexpr uint64_t kIncrementsPerBaseMax = 4, kIncrementsBytesMin = uint64_t{1} << 30;

class ContinuousBackup {
 public:
  explicit ContinuousBackup(BackupJob job) : job_(std::move(job)) {}

  runtime::Status run(Worker& worker);
  void stop() {
    stopping_ = true;
    if (worker_ != nullptr) worker_->wake();
  }

 private:
  runtime::Status step();
  runtime::Status connect();
  runtime::Status reconnect_later(const runtime::Error& error);
  void replace_base();
  bool is_new_base_due(const GenerationWriter& generation) const;
  void check_stalled();
  std::unique_ptr<Recording> record(const ServerUrl& node, std::optional<BackupGeneration> resumed);
  void end(std::unique_ptr<Recording>& recording);
  uint64_t now_us() const { return job_.loop.clock().monotonic_us(); }

  const BackupJob job_;
  SourceNodes nodes_{job_};
  Worker* worker_ = nullptr;
  bool stopping_ = false, has_had_point_ = false;
  std::unique_ptr<Recording> current_, next_;
  uint64_t recordings_ = 0;
  uint64_t reconnect_us_ = kReconnectFirstUs, new_base_not_before_us_ = 0, stall_checked_us_ = 0;
  std::string last_error_;       // A repeated error is printed once.
  std::string last_generation_;  // The retention is applied whenever this changes.
};

runtime::Status ContinuousBackup::run(Worker& worker) {
  const BackupFolder& folder = job_.folder;
  if (auto made = folder.files().make_directory(folder.path()); !made) return made;
  const auto lock = folder.files().lock(folder.path() + "/lock");
  if (!lock && lock.error().errno_value == EWOULDBLOCK) {
    return runtime::fail("Another backup is running in '" + folder.path() + "'");
  }
  if (!lock) return std::unexpected(lock.error());
  worker_ = &worker;
  runtime::Status status = folder.remove_partials();
  if (status) status = folder.remove_expired(job_.keep_s);
  while (status && !stopping_) status = step();
  end(next_);
  end(current_);
  worker_ = nullptr;
  return status;
}

runtime::Status ContinuousBackup::step() {
  if (current_ == nullptr) return connect();
  const auto tick = job_.loop.start_timer(kBackupTickUs, 0, [this] { worker_->wake(); });
  if (!current_->has_ended()) worker_->wait();
  if (const GenerationWriter* const generation = current_->generation()) {
    has_had_point_ = true;
    reconnect_us_ = kReconnectFirstUs;
    if (current_->stalled_us() < kBackupStalledUs) last_error_.clear();
    if (std::exchange(last_generation_, generation->path()) != generation->path()) {
      if (auto removed = job_.folder.remove_expired(job_.keep_s); !removed) return removed;
    }
  }
  if (!current_->has_ended()) {
    check_stalled();
    if (current_ != nullptr) replace_base();
    return {};
  }
  const runtime::Status status = current_->status();
  const bool is_fatal =
      current_->has_disk_failed() ||
      (!has_had_point_ && status.error().code == runtime::ErrorCode::no_permission);
  current_ = std::move(next_);
  return is_fatal ? status : reconnect_later(status.error());
}

runtime::Status ContinuousBackup::connect() {
  const auto node = nodes_.choose(*worker_);
  if (!node) {
    const bool is_fatal = is_lasting_refusal(node.error()) && !has_had_point_;
    return is_fatal ? std::unexpected(node.error()) : reconnect_later(node.error());
  }
  auto generations = job_.folder.generations();
  if (!generations) return std::unexpected(generations.error());
  std::optional<BackupGeneration> resumed;
  if (!generations->empty()) resumed = std::move(generations->back());
  if (resumed && !resumed->damage.empty()) job_.say(std::exchange(resumed, std::nullopt)->damage);
  current_ = record(*node, std::move(resumed));
  return {};
}

runtime::Status ContinuousBackup::reconnect_later(const runtime::Error& error) {
  if (std::exchange(last_error_, error.message) != error.message) {
    job_.say(error.message + "; the backup tries again");
  }
  const uint64_t end_us = now_us() + reconnect_us_;
  const auto timer =
      job_.loop.start_timer(reconnect_us_, kReconnectFirstUs, [this] { worker_->wake(); });
  while (!stopping_ && now_us() < end_us) worker_->wait();
  reconnect_us_ = std::min(2 * reconnect_us_, kReconnectMaxUs);
  return {};
}

// The old recording ends once it has reached the first restore point of the new one.
void ContinuousBackup::replace_base() {
  const GenerationWriter* const old = current_->generation();
  if (old == nullptr) return;
  if (next_ == nullptr) {
    if (is_new_base_due(*old)) next_ = record(current_->node(), std::nullopt);
  } else if (const GenerationWriter* const fresh = next_->generation()) {
    if (old->last_point()->time_ms < fresh->first_point()->time_ms) return;
    end(current_);
    current_ = std::move(next_);
  } else if (next_->has_ended()) {
    job_.say("The new base has failed: " + next_->status().error().message);
    current_->report_failed_base();
    next_ = nullptr;
    new_base_not_before_us_ = now_us() + kNewBaseRetryUs;
  }
}

bool ContinuousBackup::is_new_base_due(const GenerationWriter& generation) const {
  const RestorePoint& last = *generation.last_point();
  const uint64_t bytes_max =
      std::max(kIncrementsPerBaseMax * generation.base_bytes(), kIncrementsBytesMin);
  return now_us() >= new_base_not_before_us_ &&
         (last.second() >= generation.first_point()->second() + job_.base_every_s ||
          last.increments.bytes > bytes_max);
}

// A node that is cut off from the others keeps its connections, but has no restore points.
void ContinuousBackup::check_stalled() {
  if (current_->stalled_us() < kBackupStalledUs || now_us() < stall_checked_us_ + kBackupStalledUs)
    return;
  const std::string address = current_->node().address();
  const std::string error = address + " sends no restore points; its log says why";
  if (std::exchange(last_error_, error) != error) job_.say(error);
  const auto better = nodes_.choose(*worker_);
  stall_checked_us_ = now_us();
  if (!better || better->address() == address) return;
  end(next_);
  end(current_);
}

std::unique_ptr<Recording> ContinuousBackup::record(const ServerUrl& node,
                                                    std::optional<BackupGeneration> resumed) {
  return std::make_unique<Recording>(job_, node, ++recordings_, std::move(resumed),
                                     [this] { worker_->wake(); });
}

void ContinuousBackup::end(std::unique_ptr<Recording>& recording) {
  if (recording == nullptr) return;
  recording->stop();
  while (!recording->has_ended()) worker_->wait();
  recording = nullptr;
}

}  // namespace

std::function<void()> keep_backup(const BackupJob& job, ImportDone done) {
  const auto backup = std::make_shared<ContinuousBackup>(job);
  run_job(backup, job.loop, std::move(done));
  return [backup] { backup->stop(); };
}

}  // namespace quorate::redis
