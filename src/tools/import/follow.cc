// quorate-server --import --follow is a replica of Quorate that writes what it receives to another
// server (docs/internals/replication.md, "Following for a server that cannot be a replica").
#include <algorithm>
#include <fmt/format.h>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "quorate/object/counter.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/protocol/table/index_texts.h"
#include "quorate/psync/master/restore_points.h"
#include "quorate/psync/remote/reply_parts.h"
#include "quorate/session/internal/propagated_command.h"
#include "quorate/tools/import/import_tool.h"

#include "tools/import/full_copy.h"
#include "tools/import/stream_reader.h"
#include "tools/import/target_indexes.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kFollowTickUs = 50'000, kTargetCheckUs = 1'000'000;
constexpr uint64_t kFollowRetryFirstUs = 100'000, kFollowRetryMaxUs = 2'000'000;
// The source counts as no longer written after this time without a change.
constexpr uint64_t kSourceQuietUs = 200'000;
constexpr uint64_t kStopTimeoutUs = 8'000'000;
// The target may be resharding, so a scan is repeated a few times before all keys are copied again.
constexpr unsigned kRemovalScansMax = 10;

std::unexpected<runtime::Error> fatal_error(std::string message) {
  return runtime::fail(runtime::ErrorCode::refused, std::move(message));
}

class Follow final : private StreamReader::Listener {
 public:
  explicit Follow(FollowJob job) : job_(std::move(job)) {}

  runtime::Status run(Worker& worker);
  void stop();

 private:
  // What is known about the target. It is discarded when all keys must be copied again.
  struct Copy {
    Copy(Topology topology, StaleKeys& stale)
        : target(std::move(topology)), writer(target, stale) {}

    TargetMasters target;
    ChangeWriter writer;
    std::optional<StreamPosition> position = {};  // Set once the RDB file has been written.
    uint64_t complete_offset = 0;  // The last offset at which the target had every change.
  };
  // The steps with which a stop proves that nothing is missing. A change starts them again.
  enum class Proof : uint8_t { none, requested, echoed, marked };

  runtime::Status follow_once();
  runtime::Status check_source();
  runtime::Status connect_target();
  runtime::Status write_full_copy();
  runtime::Status apply(Args words);
  runtime::Status apply_to_databases(Args words);
  runtime::Result<std::string> execute_on_any_master(Args words);
  void on_ping(Args words);
  runtime::Status catch_up();
  runtime::Status prove_completeness();
  runtime::Status checked(runtime::Status status);
  runtime::Error incomplete() const;
  uint64_t now_us() const { return copying_.loop.clock().monotonic_us(); }

  // StreamReader::Listener
  runtime::Status on_full_sync(const StreamPosition& position) override;
  runtime::Status on_rdb(std::string_view bytes) override;
  runtime::Status on_stream_begin() override;
  runtime::Status on_command(Args words, std::string_view /*encoded*/) override {
    return checked(apply(words));
  }
  runtime::Status on_idle() override { return checked(catch_up()); }
  uint64_t acknowledged_offset(uint64_t /*passed_on*/) const override {
    return copy_ == nullptr ? 0 : copy_->complete_offset;
  }

  const FollowJob job_;
  const ImportJob& copying_ = job_.copying;
  Worker* worker_ = nullptr;
  ServerAccess target_ = copying_.target;  // The node that has last described the target.
  std::vector<ServerUrl> known_masters_;
  StaleKeys stale_{copying_.say};
  TargetIndexes indexes_{[this](Args words) { return execute_on_any_master(words); }, copying_.say};
  std::unique_ptr<Copy> copy_;
  std::unique_ptr<StreamReader> reader_;
  std::unique_ptr<runtime::File> rdb_;  // Set during a full resynchronisation.
  uint64_t rdb_bytes_ = 0;
  uint16_t db_ = 0;
  bool has_connected_ = false, is_streaming_ = false, has_caught_up_ = false;
  uint64_t changed_us_ = 0, ticked_us_ = 0, checked_us_ = 0;
  std::string last_error_;  // A repeated error is printed once.
  std::unique_ptr<runtime::Timer> stop_timer_;
  Proof proof_ = Proof::none;
  std::string proof_number_;
};

runtime::Status Follow::run(Worker& worker) {
  worker_ = &worker;
  for (uint64_t delay_us = kFollowRetryFirstUs;;) {
    const runtime::Status status = follow_once();
    if (std::exchange(is_streaming_, false) && has_caught_up_) delay_us = kFollowRetryFirstUs;
    if (status && indexes_.refused_count() != 0) {
      return runtime::fail(fmt::format(
          "The target has all keys, but has refused {} search indexes and aliases. With --match "
          "'*', they are left alone.",
          indexes_.refused_count()));
    }
    if (status) {
      copying_.say("The target has everything");
      return {};
    }
    const runtime::Error& error = status.error();
    if (!has_connected_ || is_lasting_refusal(error)) {
      const Findings stale = stale_.findings();
      std::ignore = conclude(copying_, {&stale});
      return status;
    }
    if (std::exchange(last_error_, error.message) != error.message) {
      copying_.say(error.message + "; the import tries again");
    }
    worker.sleep(delay_us);
    delay_us = std::min(2 * delay_us, kFollowRetryMaxUs);
  }
}

runtime::Status Follow::follow_once() {
  has_caught_up_ = false;
  proof_ = Proof::none;
  if (auto usable = check_source(); !usable) return usable;
  if (copy_ == nullptr) {
    if (auto connected = checked(connect_target()); !connected) return connected;
  }
  has_connected_ = true;
  const auto tick =
      copying_.loop.start_timer(kFollowTickUs, kFollowTickUs, [this] { worker_->wake(); });
  reader_ = std::make_unique<StreamReader>(*copying_.source.connector, copying_.source.url);
  const std::optional<StreamPosition> from = copy_->position;
  const runtime::Status status = reader_->read(*worker_, from, *this);
  rdb_ = nullptr;
  return status;
}

// A source that replicates the target would receive its own changes again.
runtime::Status Follow::check_source() {
  RemoteServer source(*copying_.source.connector, copying_.source.url);
  source.set_options({.attempts = 1});
  const auto reply = source.call(*worker_, 0, {"INFO"});
  if (!reply) return std::unexpected(reply.error());
  const std::string_view info = *reply;
  if (is_error(info)) return source.refusal("INFO", info);
  const std::string address = source.url().address();
  if (info_field(info, "backup_last_time").empty()) {
    return fatal_error(address + ": --follow needs Quorate 0.12.1 or later as its source");
  }
  if (!info_field(info, "slave_repl_offset").empty()) {
    return fatal_error(address + ": it is a replica; send it REPLICAOF NO ONE first");
  }
  return {};
}

// The node at the URL may be the one that has failed, so the masters of last time are tried too.
runtime::Status Follow::connect_target() {
  auto topology = read_topology(*worker_, target_);
  for (size_t i = 0; !topology && i < known_masters_.size(); ++i) {
    auto other = read_topology(*worker_, {known_masters_[i], target_.connector});
    if (other) topology = std::move(other);
  }
  if (!topology) return std::unexpected(topology.error());
  const std::string address = topology->server.url.address();
  if (topology->unassigned_slots != 0) return runtime::fail(address + ": slots have no master");
  target_ = topology->server;
  known_masters_ = topology->nodes;
  RemoteServer node(*target_.connector, target_.url);
  const auto info = node.call(*worker_, 0, {"INFO", "server"});
  if (!info) return std::unexpected(info.error());
  if (!info_field(*info, "quorate_version").empty()) {
    return fatal_error(address + ": it is a Quorate, which can follow the source with REPLICAOF");
  }
  copy_ = std::make_unique<Copy>(*std::move(topology), stale_);
  return copy_->target.check(*worker_);
}

// After any failure on the side of the target, all keys are copied again.
runtime::Status Follow::checked(runtime::Status status) {
  if (!status) copy_ = nullptr;
  return status;
}

// ---- the full copy

runtime::Status Follow::on_full_sync(const StreamPosition& /*position*/) {
  copying_.say("Copying all keys from " + copying_.source.url.address());
  stale_.clear();
  copy_ = nullptr;
  auto file = job_.make_temporary_file();
  if (!file) return fatal_error(file.error().message);
  rdb_ = *std::move(file);
  rdb_bytes_ = 0;
  return {};
}

runtime::Status Follow::on_rdb(std::string_view bytes) {
  const runtime::Status written = rdb_->write_at(rdb_bytes_, bytes);
  if (!written) return fatal_error(written.error().message);
  rdb_bytes_ += bytes.size();
  return {};
}

runtime::Status Follow::on_stream_begin() {
  if (rdb_ != nullptr) {
    if (auto written = checked(write_full_copy()); !written) return written;
    rdb_ = nullptr;
    copy_->position = reader_->position();
  } else {
    copying_.say("Resuming at offset " + std::to_string(reader_->position().offset));
    stale_.repeat_requests();
  }
  is_streaming_ = true;
  return {};
}

runtime::Status Follow::write_full_copy() {
  if (auto connected = connect_target(); !connected) return connected;
  if (copying_.pattern.empty()) {  // The source's libraries follow in the stream.
    const std::string_view flush[] = {"FUNCTION", "FLUSH"};
    if (auto sent = copy_->target.change_functions(*worker_, flush, false); !sent) return sent;
  }
  if (auto dropped = indexes_.drop_all(); !dropped) return dropped;
  const auto keys = write_rdb_keys(*worker_, copying_, *rdb_, copy_->writer, stale_);
  if (!keys) return std::unexpected(keys.error());
  ImportJob scanning = copying_;
  scanning.target = target_;
  uint64_t removed = 0;
  for (unsigned scan = 1;; ++scan) {
    const runtime::Status scanned = remove_other_keys(*worker_, scanning, *keys, removed);
    if (scanned) break;
    if (scan == kRemovalScansMax || !copy_->target.check(*worker_)) return scanned;
  }
  copying_.say(fmt::format("{} keys were sent, and {} others were removed from the target",
                           keys->size(), removed));
  return {};
}

// ---- the stream

// MULTI and EXEC are dropped, because the keys of a transaction may be on several masters.
runtime::Status Follow::apply(Args words) {
  if (words.size() > 3 && words[0] == "EVAL" && words[1] == kOptionalCommandScript)
    words = words.subspan(3);
  const std::string_view name = words[0];
  runtime::Status status;
  if (name == "PING") {
    on_ping(words);
  } else if (name == "SELECT" && words.size() == 2) {
    db_ = static_cast<uint16_t>(object::parse_integer(words[1]).value_or(0));
  } else if (name == "FLUSHDB" || name == "SWAPDB" || name == "FUNCTION") {
    status = apply_to_databases(words);
  } else if (is_index_command(name) && words.size() > 1) {
    const bool selected = copying_.pattern.empty() && copying_.source.url.db.value_or(0) == 0;
    if (selected) status = indexes_.apply(words);
  } else if (const auto key = ChangeWriter::key_of(words);
             key && is_selected(copying_, db_, *key)) {
    changed_us_ = now_us();
    proof_ = Proof::none;
    status = copy_->writer.write(*worker_, db_, words);
  }
  copy_->position->offset = reader_->position().offset;
  return status;
}

// Managed servers often refuse FLUSHDB and SWAPDB, and these would ignore the pattern.
runtime::Status Follow::apply_to_databases(Args words) {
  if (words[0] == "FUNCTION") {
    if (!copying_.pattern.empty()) return {};
    return copy_->target.change_functions(*worker_, words, true);
  }
  if (words[0] == "FLUSHDB" && copying_.source.url.db.value_or(db_) != db_) return {};
  return runtime::fail("The source has run " + std::string(words[0]));
}

// Any master of a cluster passes the definition of an index on to the others.
runtime::Result<std::string> Follow::execute_on_any_master(Args words) {
  CommandPipeline command;
  command.add(words);
  const uint16_t slot = 0;
  const auto outcomes = copy_->target.execute(*worker_, 0, command, {&slot, 1});
  if (!outcomes) return std::unexpected(outcomes.error());
  return outcomes->front().reply;
}

void Follow::on_ping(Args words) {
  if (proof_ == Proof::requested && words.size() == 2 && words[1] == proof_number_) {
    proof_ = Proof::echoed;
  }
  if (proof_ == Proof::echoed && RestorePointMark::of(words)) proof_ = Proof::marked;
}

runtime::Status Follow::catch_up() {
  if (auto flushed = copy_->writer.flush(*worker_); !flushed) return flushed;
  if (now_us() >= ticked_us_ + kFollowTickUs) {
    ticked_us_ = now_us();
    stale_.request_due(ticked_us_, [this](unsigned db, std::string_view key) {
      reader_->send({"REPLCONF", "RESEND", std::to_string(db), key});
    });
  }
  if (now_us() >= checked_us_ + kTargetCheckUs) {
    if (auto intact = copy_->target.check(*worker_); !intact) return intact;
    if (auto asked = indexes_.check_builds(); !asked) return asked;
    checked_us_ = now_us();
  }
  if (!copy_->writer.is_complete() || indexes_.is_building()) return {};
  const uint64_t offset = copy_->position->offset;
  if (std::exchange(copy_->complete_offset, offset) != offset) reader_->acknowledge();
  if (!std::exchange(has_caught_up_, true)) {
    last_error_.clear();
    copying_.say("Following: the target receives every change");
  }
  return stop_timer_ == nullptr ? runtime::Status() : prove_completeness();
}

// ---- stopping

// At a restore point, the stream has every write that any node of the source has acknowledged.
runtime::Status Follow::prove_completeness() {
  if (proof_ == Proof::none && now_us() >= changed_us_ + kSourceQuietUs) {
    proof_ = Proof::requested;
    proof_number_ = std::to_string(copying_.loop.clock().wall_ms());
    reader_->send({"REPLCONF", "RESTORE-POINT", proof_number_});
  }
  if (proof_ != Proof::marked) return {};
  if (auto intact = copy_->target.check(*worker_); !intact) return intact;
  reader_->stop();
  return {};
}

void Follow::stop() {
  if (stop_timer_ != nullptr || !is_streaming_) return job_.abort(incomplete());
  stop_timer_ = copying_.loop.start_timer(kStopTimeoutUs, 0, [this] { job_.abort(incomplete()); });
  worker_->wake();
}

// Prints the stale keys, and returns why the target may lack something.
runtime::Error Follow::incomplete() const {
  const Findings stale = stale_.findings();
  const runtime::Status copied = conclude(copying_, {&stale});
  std::string reason = "the source has not confirmed that it has sent every change";
  if (!is_streaming_) {
    reason = last_error_.empty() ? "the copy of all keys has not ended" : last_error_;
  } else if (!copied) {
    reason = copied.error().message;
  } else if (indexes_.is_building()) {
    reason = "it is still building a search index";
  } else if (now_us() < changed_us_ + kTargetCheckUs) {
    reason = "changes are still arriving from the source";
  }
  return {.message = "The target is incomplete: " + reason};
}

}  // namespace

std::function<void()> follow_keys(const FollowJob& job, ImportDone done) {
  const auto follow = std::make_shared<Follow>(job);
  run_job(follow, job.copying.loop, std::move(done));
  return [follow] { follow->stop(); };
}

}  // namespace quorate::redis
