#include "dispatch/snapshot/snapshot_dump.h"

#include <algorithm>
#include <array>
#include <string>
#include <utility>

#include "quorate/dispatch/scripts/function_libraries.h"
#include "quorate/runtime/log.h"

namespace quorate::redis {
namespace {

// The limit of the pause in each attempt, and the delay after the attempt if the limit was too
// short. The limit stays low for as long as recovery from a node's failure can take. Only then
// does it grow, for clusters with slow links or disks.
struct BarrierAttempt {
  uint64_t pause_ms, delay_ms;
};
constexpr std::array<BarrierAttempt, 10> kBarrierAttempts{{{30, 100},
                                                           {30, 200},
                                                           {30, 400},
                                                           {30, 800},
                                                           {30, 1500},
                                                           {30, 2000},
                                                           {30, 500},
                                                           {125, 1000},
                                                           {500, 4000},
                                                           {kSnapshotPauseMaxUs / 1000, 10'000}}};
// These apply to the refusals that pause no client.
constexpr uint64_t kRefusalDelayUs = 20'000;
constexpr uint64_t kUnavailableTimeoutUs = 5'000'000;
constexpr uint64_t kBusyTimeoutUs = 120'000'000;

constexpr unsigned kFilesBegunMax = 10;
constexpr uint64_t kSnapshotRenewalUs = kSnapshotLeaseUs / 10;
constexpr size_t kUnwrittenBytesMax = size_t{1} << 20;
// One sync of the whole file would keep the journal and checkpoints waiting for the disk.
constexpr size_t kUnsyncedBytesMax = size_t{8} << 20;

void write_snapshot_part(RdbFileWriter& writer, const SnapshotResponse& part) {
  using Kind = SnapshotResponse::Kind;
  if (part.kind == Kind::keys) return writer.keys(part.number, part.bytes);
  if (part.kind == Kind::head) return writer.begin_pieces(part.number, part.bytes);
  if (part.kind == Kind::expired) return writer.drop_pieces();
  writer.piece(part.bytes);
  if (part.kind == Kind::last_piece) writer.end_pieces(part.number);
}

}  // namespace

SnapshotDump::SnapshotDump(ShardEngine& engine, runtime::Executor& disk,
                           std::shared_ptr<runtime::File> file, DumpFor purpose, Ended ended)
    : engine_(engine),
      disk_(disk),
      output_(std::make_shared<Output>(std::move(file), nullptr)),
      purpose_(purpose),
      ended_(std::move(ended)),
      waiting_since_us_(now_us()) {
  pass_barrier();
}

void SnapshotDump::cancel() {
  timer_ = nullptr;
  if (barrier_ != nullptr) std::exchange(barrier_, nullptr)->notify_all(SnapshotRequest::Step::end);
}

void SnapshotDump::end(runtime::Status status) {
  cancel();
  std::exchange(ended_, nullptr)(std::move(status));
}

// ---- attempts

void SnapshotDump::pass_barrier() {
  const uint64_t pause_us = kBarrierAttempts.at(failed_pauses_).pause_ms * 1000;
  barrier_ = std::make_shared<SnapshotBarrier>(
      engine_, SnapshotRequest{.step = SnapshotRequest::Step::prepare,
                               .pause_us = pause_us,
                               .for_replica = purpose_ == DumpFor::replica});
  barrier_->pass([this](const SnapshotResponse& outcome) {
    if (outcome.kind != Kind::unavailable) unavailable_since_us_.reset();
    outcome.is_refusal() ? retry(outcome) : begin_file();
  });
}

void SnapshotDump::retry(const SnapshotResponse& refusal) {
  uint64_t delay_us = kRefusalDelayUs;
  bool gives_up = refusal.kind > Kind::unavailable || now_us() > waiting_since_us_ + kBusyTimeoutUs;
  if (refusal.kind == Kind::changed) {
    delay_us = kBarrierAttempts.at(failed_pauses_).delay_ms * 1000;
    failed_pauses_ = (failed_pauses_ + 1) % kBarrierAttempts.size();
  } else if (refusal.kind == Kind::unavailable) {
    unavailable_since_us_ = unavailable_since_us_.value_or(now_us());
    gives_up = now_us() > *unavailable_since_us_ + kUnavailableTimeoutUs;
  }
  if (gives_up) return end(runtime::fail(refusal.bytes));
  cancel();
  timer_ = engine_.loop().start_timer(delay_us, 0, [this] { pass_barrier(); });
}

void SnapshotDump::start_over(const SnapshotResponse& refusal) {
  if (refusal.kind != Kind::unavailable || files_begun_ == kFilesBegunMax) {
    return end(runtime::fail(refusal.bytes));
  }
  spdlog::warn("The snapshot starts again, because {}", refusal.bytes);
  waiting_since_us_ = now_us();
  failed_pauses_ = 0;
  retry(refusal);
}

// ---- the file

void SnapshotDump::begin_file() {
  const auto resume = [this] { barrier_->notify_all(SnapshotRequest::Step::resume); };
  resume();
  timer_ = engine_.loop().start_timer(kSnapshotRenewalUs, kSnapshotRenewalUs, resume);
  ++files_begun_;
  databases_ = engine_.databases();
  unread_.assign(barrier_->shards().begin(), barrier_->shards().end());
  reading_ = false;
  unwritten_bytes_ = 0;
  const bool rdb9 = purpose_ == DumpFor::replica;
  on_disk(
      [rdb9, keeps_modules = rdb9 || engine_.settings().dumps_module_keys,
       libraries = rdb9 ? std::string() : engine_.functions().encode(),
       indexes = engine_.cluster().view().search_indexes()](Output& output) {
        if (auto emptied = output.file->truncate(0); !emptied) return emptied;
        output.writer = std::make_unique<RdbFileWriter>(*output.file, rdb9);
        output.writer->libraries(libraries);
        for (const auto& [name, text] : *indexes) output.writer->index_text(text);
        output.keeps_module_keys = keeps_modules;
        output.omitted_keys = 0;
        return runtime::Status();
      },
      [this] { read_next(); });
}

void SnapshotDump::read_next() {
  if (reading_ || unwritten_bytes_ >= kUnwrittenBytesMax) return;
  reading_ = true;
  if (unread_.empty()) {
    const auto finish = [](Output& output) {
      if (output.omitted_keys != 0) {
        spdlog::warn("The dump leaves out {} keys of module types, because rdb-module-keys is no",
                     output.omitted_keys);
      }
      const runtime::Status finished = output.writer->finish();
      return finished ? output.file->sync_data() : finished;
    };
    return on_disk(finish, [this] { end({}); });
  }
  engine_.snapshots().send(unread_.front(), {SnapshotRequest::Step::read, barrier_->id()},
                           [this, attempt = std::weak_ptr(barrier_)](SnapshotResponse part) {
                             if (!attempt.expired()) on_read(std::move(part));
                           });
}

// The shards take turns, so that none accumulates the old values of changed keys.
void SnapshotDump::on_read(SnapshotResponse part) {
  if (part.is_refusal()) return start_over(part);
  if (part.kind == Kind::keys || part.kind == Kind::head) {
    part.number = databases_.shown(static_cast<uint16_t>(part.number));
  }
  if (part.kind != Kind::head && part.kind != Kind::piece) {
    if (part.kind != Kind::done) unread_.push_back(unread_.front());
    unread_.pop_front();
  }
  if (part.kind != Kind::done) {
    const size_t bytes = part.bytes.size();
    unwritten_bytes_ += bytes;
    on_disk(
        [part = std::move(part)](Output& output) mutable {
          if (part.kind == Kind::keys && !output.keeps_module_keys) {
            output.omitted_keys += remove_module_keys(part.bytes);
          }
          write_snapshot_part(*output.writer, part);
          output.unsynced_bytes += part.bytes.size();
          if (output.unsynced_bytes < kUnsyncedBytesMax) return runtime::Status();
          output.unsynced_bytes = 0;
          return output.file->sync_data();
        },
        [this, bytes] {
          unwritten_bytes_ -= bytes;
          read_next();
        });
  }
  reading_ = false;
  read_next();
}

void SnapshotDump::on_disk(std::move_only_function<runtime::Status(Output&)> write,
                           runtime::Task written) {
  disk_.post([this, &loop = engine_.loop(), attempt = std::weak_ptr(barrier_), output = output_,
              write = std::move(write), written = std::move(written)]() mutable {
    loop.post([this, attempt, status = write(*output), written = std::move(written)]() mutable {
      if (!attempt.expired()) status ? written() : end(status);
    });
  });
}

}  // namespace quorate::redis
