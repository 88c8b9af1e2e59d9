#include "quorate/snapshot/snapshot_dump.h"

#include <array>
#include <deque>
#include <optional>
#include <string>
#include <utility>

#include "quorate/runtime/log.h"
#include "quorate/scripts/function_libraries.h"

namespace quorate::redis {
namespace {

using runtime::Async;
using runtime::Status;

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

// The keys for a replica have RdbOps::rdb9_encoding, and its functions follow as a command.
constexpr RdbOrigin kReplicaOrigin{RdbDialect::redis, 9};

constexpr unsigned kFilesBegunMax = 10;
constexpr uint64_t kSnapshotRenewalUs = kSnapshotLeaseUs / 10;
constexpr size_t kUnwrittenBytesMax = size_t{1} << 20;
// One sync of the whole file would keep the journal and checkpoints waiting for the disk.
constexpr size_t kUnsyncedBytesMax = size_t{8} << 20;

void write_snapshot_part(RdbFileWriter& writer, const SnapshotResponse& part) {
  using Kind = SnapshotResponse::Kind;
  if (part.kind == Kind::keys) return writer.keys(part.number, part.bytes);
  if (part.kind == Kind::head) return writer.begin_pieces(part.number, part.bytes);
  if (part.kind == Kind::done) return writer.require_version(static_cast<int>(part.number));
  if (part.kind == Kind::expired) return writer.drop_pieces();
  writer.piece(part.bytes);
  if (part.kind == Kind::last_piece) writer.end_pieces(part.number);
}

}  // namespace

SnapshotDump::SnapshotDump(ShardEnv& env, SnapshotParticipant& snapshots,
                           const FunctionLibraries& functions, runtime::Executor& disk,
                           std::shared_ptr<runtime::File> file, DumpFor purpose,
                           std::optional<RdbOrigin> origin, Begun begun, Ended ended)
    : env_(env),
      snapshots_(snapshots),
      functions_(functions),
      disk_(disk),
      output_(std::make_shared<Output>(std::move(file), nullptr)),
      purpose_(purpose),
      origin_(origin),
      begun_(std::move(begun)),
      ended_(std::move(ended)),
      running_(run_and_report()) {
  running_.start();
}

void SnapshotDump::cancel() {
  running_ = {};
  report_ = nullptr;
  end_barrier(barrier_);
}

Async<void> SnapshotDump::run_and_report() {
  const Status status = co_await run();
  env_.loop().start_once(report_, 0, [this, status] { std::exchange(ended_, nullptr)(status); });
}

Async<Status> SnapshotDump::run() {
  for (unsigned files = 1;; ++files) {
    Status passed = co_await pass_barrier();
    if (!passed) co_return passed;
    if (begun_) begun_();

    const runtime::Result<SnapshotResponse> outcome = co_await write_file(barrier_.get());
    end_barrier(barrier_);
    if (!outcome) co_return std::unexpected(outcome.error());
    if (!outcome->is_refusal()) co_return Status();
    if (outcome->kind != Kind::unavailable || begun_ || files == kFilesBegunMax) {
      co_return runtime::fail(outcome->bytes);
    }

    spdlog::warn("The snapshot starts again, because {}", outcome->bytes);
    co_await runtime::delay(env_.loop(), kRefusalDelayUs);
  }
}

// On success barrier_ is the one that has passed, and the clients are still paused.
Async<Status> SnapshotDump::pass_barrier() {
  const uint64_t busy_deadline_us = now_us() + kBusyTimeoutUs;
  std::optional<uint64_t> unavailable_deadline_us;
  for (size_t failed_pauses = 0;;) {
    const size_t attempt = failed_pauses % kBarrierAttempts.size();
    const SnapshotRequest prepare{.step = SnapshotRequest::Step::prepare,
                                  .pause_us = kBarrierAttempts.at(attempt).pause_ms * 1000,
                                  .for_replica = purpose_ == DumpFor::replica,
                                  .origin = origin_.value_or(RdbOrigin())};
    barrier_ = std::make_unique<SnapshotBarrier>(env_, snapshots_, prepare);
    const SnapshotResponse outcome = co_await barrier_->pass();
    if (!outcome.is_refusal()) co_return Status();
    end_barrier(barrier_);

    if (outcome.kind != Kind::unavailable) {
      unavailable_deadline_us.reset();
    } else if (!unavailable_deadline_us) {
      unavailable_deadline_us = now_us() + kUnavailableTimeoutUs;
    }
    if (outcome.kind > Kind::unavailable ||
        now_us() > unavailable_deadline_us.value_or(busy_deadline_us)) {
      co_return runtime::fail(outcome.bytes);
    }
    const bool was_too_short = outcome.kind == Kind::changed;
    if (was_too_short) ++failed_pauses;
    const uint64_t delay_us =
        was_too_short ? kBarrierAttempts.at(attempt).delay_ms * 1000 : kRefusalDelayUs;
    co_await runtime::delay(env_.loop(), delay_us);
  }
}

// ---- the file

// The shards take turns, so that none accumulates the old values of changed keys. The next part is
// read while the earlier ones are being written.
Async<runtime::Result<SnapshotResponse>> SnapshotDump::write_file(SnapshotBarrier* barrier) {
  const std::function<void()> resume = [barrier] {
    barrier->notify_all(SnapshotRequest::Step::resume);
  };
  resume();
  const auto renewal = env_.loop().start_timer(kSnapshotRenewalUs, kSnapshotRenewalUs, resume);
  const cluster::DatabaseMap databases = env_.databases();  // at the instant of the snapshot
  std::deque<Destination> unread(barrier->shards().begin(), barrier->shards().end());

  Status status = co_await on_disk(head_of_file());
  std::deque<std::pair<Async<Status>, size_t>> writes;  // with their sizes
  size_t unwritten_bytes = 0;
  while (status && !(unread.empty() && writes.empty())) {
    if (unread.empty() || unwritten_bytes >= kUnwrittenBytesMax) {
      Async<Status>& oldest = writes.front().first;
      status = co_await oldest;
      unwritten_bytes -= writes.front().second;
      writes.pop_front();
      continue;
    }
    runtime::Future<SnapshotResponse> read(env_.loop());
    const SnapshotRequest request{SnapshotRequest::Step::read, barrier->id()};
    snapshots_.send(unread.front(), request, read.setter());
    SnapshotResponse part = co_await read;
    if (part.is_refusal()) co_return part;
    if (part.kind == Kind::keys || part.kind == Kind::head) {
      part.number = databases.shown(static_cast<uint16_t>(part.number));
    }
    if (part.kind != Kind::head && part.kind != Kind::piece) {
      if (part.kind != Kind::done) unread.push_back(unread.front());
      unread.pop_front();
    }
    const size_t bytes = part.bytes.size();
    unwritten_bytes += bytes;
    Write write = [part = std::move(part)](Output& to) mutable { return write_part(to, part); };
    writes.emplace_back(on_disk(std::move(write)), bytes).first.start();
  }
  if (status) {
    status = co_await on_disk(&finish_file);
  }
  if (!status) co_return std::unexpected(status.error());
  co_return SnapshotResponse();
}

SnapshotDump::Write SnapshotDump::head_of_file() const {
  const bool rdb9 = purpose_ == DumpFor::replica;
  return [rdb9, origin = origin_, keeps_modules = rdb9 || env_.settings().dumps_module_keys,
          libraries = rdb9 ? std::string() : functions_.encode(),
          indexes = env_.cluster().view().search_indexes()](Output& output) {
    if (auto emptied = output.file->truncate(0); !emptied) return emptied;
    output.writer = std::make_unique<RdbFileWriter>(*output.file, rdb9 ? kReplicaOrigin : origin);
    if (!rdb9) output.writer->name_origin();
    output.writer->libraries(libraries);
    for (const auto& [name, text] : *indexes) output.writer->index_text(text);
    output.dialect = origin.value_or(RdbOrigin()).dialect;
    output.keeps_module_keys = keeps_modules;
    output.omitted_keys = 0;
    return Status();
  };
}

Status SnapshotDump::write_part(Output& output, SnapshotResponse& part) {
  if (part.kind == Kind::keys && !output.keeps_module_keys) {
    output.omitted_keys += remove_module_keys(part.bytes, output.dialect);
  }
  write_snapshot_part(*output.writer, part);
  output.unsynced_bytes += part.bytes.size();
  if (output.unsynced_bytes < kUnsyncedBytesMax) return {};
  output.unsynced_bytes = 0;
  return output.file->sync_data();
}

Status SnapshotDump::finish_file(Output& output) {
  if (output.omitted_keys != 0) {
    spdlog::warn("The dump leaves out {} keys of module types, because rdb-module-keys is no",
                 output.omitted_keys);
  }
  const Status finished = output.writer->finish();
  return finished ? output.file->sync_data() : finished;
}

Async<Status> SnapshotDump::on_disk(Write write) {
  runtime::Future<Status> written(env_.loop());
  disk_.post([&loop = env_.loop(), output = output_, write = std::move(write),
              set = written.setter()]() mutable {
    loop.post([status = write(*output), set = std::move(set)] { set(status); });
  });
  co_return co_await written;
}

}  // namespace quorate::redis
