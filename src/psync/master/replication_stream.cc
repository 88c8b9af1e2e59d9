#include "quorate/psync/master/replication_stream.h"

#include <algorithm>
#include <spdlog/spdlog.h>
#include <utility>

#include "quorate/cluster/node_identity.h"
#include "quorate/dispatch/scripts/function_libraries.h"
#include "quorate/protocol/resp/command_text.h"
#include "quorate/rdb/dump_payload.h"
#include "quorate/rdb/rdb_file.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kStreamTickUs = 1'000'000;
constexpr uint64_t kPingS = 10;    // as Redis by default
constexpr uint64_t kKeptS = 3600;  // without a reader; likewise
// The slots of a database are flushed one by one, on several nodes.
constexpr uint64_t kFlushQuietUs = 20'000;
// Pieces of large keys wait while a reader has this much of the stream still to read.
constexpr uint64_t kPieceWindowBytes = uint64_t{8} << 20;

// Who replicates a Redis tries again then.
constexpr std::string_view kOutOfReach =
    "-LOADING a part of the cluster's keys cannot be reached now\r\n";

}  // namespace

ReplicationStream::ReplicationStream(ShardEngine& engine)
    : engine_(engine), readers_(engine, log_, [this] { pace_pieces(); }) {
  id_ = engine.control().info().run_id;
}

std::optional<std::vector<RemoteSlots>> ReplicationStream::elsewhere() const {
  std::vector<RemoteSlots> elsewhere;
  if (!engine_.clustered()) return elsewhere;
  const cluster::ClusterView& view = engine_.cluster().view();
  for (unsigned number = 0; number < object::kSlots; ++number) {
    const auto slot = static_cast<uint16_t>(number);
    if (view.holds(slot, view.self())) continue;
    const auto place = view.coordinator(slot);
    if (place == cluster::ClusterView::kNobody) return std::nullopt;
    const object::NodeId& node = view.member(place).id;
    auto at = std::ranges::find(elsewhere, node, &RemoteSlots::node);
    if (at == elsewhere.end()) at = elsewhere.insert(at, {node, {}});
    at->slots.add(slot);
  }
  return elsewhere;
}

// ---- readers

void ReplicationStream::join(NewReader reader) {
  if (!running_) {
    auto now = elsewhere();
    if (!now) return reader.answer(std::string(kOutOfReach));
    elsewhere_ = *std::move(now);
  }
  const bool goes_on = running_ && !reader.early && reader.replication_id == id_ &&
                       reader.offset >= log_.begin() && reader.offset <= log_.end();
  readers_.add(reader);
  if (goes_on) {
    ++resumptions_;
    spdlog::info("The replica at {} goes on at {}", reader.address, reader.offset);
    reader.answer("+CONTINUE " + id_ + "\r\n");
    readers_.begin_at(reader.client, reader.offset);
    return readers_.send_stream(reader.client);
  }
  ++copies_;
  if (!reader.early && reader.replication_id != "?") ++refused_resumptions_;
  spdlog::info("The replica at {} gets all keys", reader.address);
  waiting_.push_back(std::move(reader));
  if (!running_) start();
  if (!making_copy_) begin_copy();
}

void ReplicationStream::start() {
  running_ = true;
  ++number_;
  databases_ = engine_.databases();
  read_last_s_ = seconds_;
  for (unsigned shard = 0; shard < engine_.shards(); ++shard) {
    ShardEngine& there = engine_.engine(shard);
    const uint64_t number = number_;
    auto send = [this, shard, number](size_t source, ShardChanges::Batch batch) {
      engine_.loop().post([this, shard, number, source, batch = std::move(batch)] {
        if (running_ && number == number_) take(shard, source, batch);
      });
    };
    on_shard(there, [&there, number, send = std::move(send), elsewhere = elsewhere_] {
      there.change_feeds().sources =
          std::make_unique<ChangeSources>(there, number, elsewhere, send);
    });
  }
  second_ = engine_.loop().start_timer(kStreamTickUs, kStreamTickUs, [this] { each_second(); });
}

// On the own one at once, as ShardEngine::on_every_shard() does.
void ReplicationStream::on_shard(ShardEngine& there, const std::function<void()>& work) {
  &there == &engine_ ? work() : there.loop().post(work);
}

// Readers that come again get all keys.
void ReplicationStream::end() {
  if (!running_) return;
  running_ = making_copy_ = pieces_paused_ = false;
  readers_.close_all();
  waiting_.clear();
  copying_.clear();
  flushed_.clear();
  // One of the timers may call this.
  engine_.loop().post([flush = std::move(flush_timer_), second = std::move(second_)] {});
  log_ = {};
  id_ = cluster::random_hex(engine_.random(), 20);
  for (unsigned shard = 0; shard < engine_.shards(); ++shard) {
    ShardEngine& there = engine_.engine(shard);
    on_shard(there, [&there] { there.change_feeds().sources = nullptr; });
  }
}

// ---- copies

void ReplicationStream::begin_copy() {
  making_copy_ = true;
  engine_.on_every_shard_async<bool>(
      [](ShardEngine& each, ShardEngine::Continuation<bool> begun) {
        if (each.change_feeds().sources == nullptr) return;  // the stream has ended
        each.change_feeds().sources->begin_copy(
            [begun = std::move(begun)]() mutable { begun(true); });
      },
      [this, number = number_](const auto&) {
        // Behind what the shards have sent before.
        engine_.loop().post([this, number] {
          if (running_ && number == number_) copy_begun();
        });
      });
}

// What the shards had sent before is in the log; what comes now may be in the copy, too.
void ReplicationStream::copy_begun() {
  const uint64_t offset = log_.end();
  selected_.reset();
  libraries_ = engine_.cluster().view().function_libraries().get();
  if (!engine_.functions().all().empty()) append_functions();
  for (const NewReader& reader : std::exchange(waiting_, {})) {
    const std::string at = id_ + " " + std::to_string(offset);
    reader.answer(reader.early ? "" : "+FULLRESYNC " + at + "\r\n");
    readers_.begin_at(reader.client, offset);
    copying_.push_back(reader.client);
  }
  ServerControl& control = engine_.control();
  control.executor().post([this, &control, number = number_] {
    control.make_dump(DumpFor::replica, [this, number](auto copy) {
      engine_.loop().post([this, number, copy = std::move(copy)]() mutable {
        if (running_ && number == number_) copy_made(std::move(copy));
      });
    });
  });
}

void ReplicationStream::copy_made(runtime::Result<std::shared_ptr<runtime::File>> copy) {
  engine_.on_every_shard<bool>(
      [](ShardEngine& each) {
        if (each.change_feeds().sources != nullptr) each.change_feeds().sources->end_copy();
        return true;
      },
      [](const auto&) {});
  if (!copy) spdlog::error("No copy of the keys for replicas: {}", copy.error().message);
  for (const uint64_t client : std::exchange(copying_, {})) {
    copy ? readers_.send_copy(client, *copy) : readers_.close(client);
  }
  making_copy_ = false;
  if (!waiting_.empty()) begin_copy();
}

// ---- the stream

void ReplicationStream::take(unsigned shard, size_t source, const ShardChanges::Batch& batch) {
  if (batch.lost) {
    spdlog::warn("Some changes could not be heard of: replicas of this node get all keys anew");
    return end();
  }
  // A flush while the link is down begins a full resynchronisation. Passing it on would leave the
  // replicas with a part of the keys, and would empty a master that is also our replica.
  const auto& master = engine_.cluster().view().followed();
  if (!batch.flushed.empty() && master &&
      !engine_.role().master_link().is_link_up(master->linked)) {
    spdlog::warn("The master's keys are loaded anew: replicas of this node are disconnected");
    return end();
  }
  ShardEngine& there = engine_.engine(shard);
  there.loop().post([&there, source, number = number_] {
    const auto& sources = there.change_feeds().sources;
    if (sources != nullptr && sources->number() == number) sources->taken(source);
  });
  for (const uint16_t db : batch.flushed) flush(db);
  append(batch);
  news();
}

// A batch takes effect at once, so no reader sees half of a transaction on one shard. What older
// servers refuse must stand alone: it would end the whole batch.
void ReplicationStream::append(const ShardChanges::Batch& batch) {
  size_t count = 0;
  for (const ShardChanges::Part& part : batch.parts) count += part.commands.count;
  if (count > 1) append({"MULTI"});
  for (const auto& [db, commands] : batch.parts) {
    if (commands.text.empty()) continue;
    select(db);
    log_.append(commands.text);
  }
  if (count > 1) append({"EXEC"});
  for (const auto& [db, commands] : batch.parts) {
    if (commands.newer.empty()) continue;
    select(db);
    log_.append(commands.newer);
  }
}

void ReplicationStream::append(std::initializer_list<std::string_view> command) {
  std::string bytes;
  append_command(bytes, command);
  log_.append(bytes);
}

void ReplicationStream::select(uint16_t db) {
  const uint16_t shown = databases_.shown(db);
  if (std::exchange(selected_, shown) != shown) append({"SELECT", std::to_string(shown)});
}

void ReplicationStream::cluster_changed() {
  if (!running_) return;
  if (elsewhere() != elsewhere_) {
    spdlog::warn("Slots have moved between nodes: replicas of this one get all keys anew");
    return end();
  }
  if (databases_ != engine_.databases()) {
    if (making_copy_) return end();  // which numbers does it have?
    append_swaps();
  }
  const void* const libraries = engine_.cluster().view().function_libraries().get();
  if (std::exchange(libraries_, libraries) != libraries) append_functions();
  news();
}

void ReplicationStream::append_swaps() {
  const cluster::DatabaseMap& now = engine_.databases();
  for (unsigned db = 0; db < engine_.settings().databases; ++db) {
    const unsigned other = databases_.shown(now.stored(db));
    if (other == db) continue;
    append({"SWAPDB", std::to_string(db), std::to_string(other)});
    databases_.swap(static_cast<uint16_t>(db), static_cast<uint16_t>(other));
  }
}

// Redis before 7.0 refuses that, and has no functions.
void ReplicationStream::append_functions() {
  RdbOutput output;
  for (const auto& [name, library] : engine_.functions().all()) {
    output.byte(kFunctionsInFile);
    output.text(library->code);
  }
  append({"FUNCTION", "RESTORE", seal_payload(output.take()), "FLUSH"});
}

// ---- flushes

void ReplicationStream::flush(uint16_t db) {
  flushed_[db] = engine_.loop().clock().monotonic_us();
  if (flush_timer_ != nullptr) return;
  flush_timer_ =
      engine_.loop().start_timer(kFlushQuietUs, kFlushQuietUs, [this] { flush_quiet(); });
}

// What is there now, or was not flushed, is sent again.
void ReplicationStream::flush_quiet() {
  const uint64_t now = engine_.loop().clock().monotonic_us();
  std::vector<uint16_t> quiet;
  for (const auto& [db, at] : flushed_) {
    if (now - at >= kFlushQuietUs) quiet.push_back(db);
  }
  for (const uint16_t db : quiet) {
    flushed_.erase(db);
    select(db);
    append({"FLUSHDB"});
    engine_.on_every_shard<bool>(
        [db](ShardEngine& each) {
          const auto& sources = each.change_feeds().sources;
          return sources == nullptr || sources->note_all(db);
        },
        [this, number = number_](const std::vector<bool>& all) {
          const bool old = !running_ || number != number_;
          if (old || std::ranges::find(all, false) == all.end()) return;
          spdlog::warn(
              "A part of a database was flushed: replicas get "
              "all keys anew");
          end();
        });
  }
  const auto ended = flushed_.empty() ? std::move(flush_timer_) : nullptr;
  news();
}

// ---- time

void ReplicationStream::news() {
  readers_.send_news();
  const uint64_t kept = std::min(log_.end(), engine_.settings().replication_backlog_bytes);
  log_.forget_before(std::min(log_.end() - kept, readers_.first_needed()));
  pace_pieces();
}

// Without this a key of several GB would pile up in the log, and exceed the output limit of
// readers.
void ReplicationStream::pace_pieces() {
  const uint64_t unread = log_.end() - std::min(log_.end(), readers_.first_needed());
  const bool paused = unread > (pieces_paused_ ? kPieceWindowBytes / 2 : kPieceWindowBytes);
  if (std::exchange(pieces_paused_, paused) == paused) return;
  for (unsigned shard = 0; shard < engine_.shards(); ++shard) {
    ShardEngine& there = engine_.engine(shard);
    on_shard(there, [&there, paused] {
      if (there.change_feeds().sources != nullptr)
        there.change_feeds().sources->pause_pieces(paused);
    });
  }
}

void ReplicationStream::each_second() {
  ++seconds_;
  readers_.each_second();
  if (!readers_.empty()) read_last_s_ = seconds_;
  if (seconds_ - read_last_s_ > kKeptS) return end();
  if (seconds_ % kPingS == 0 && !readers_.empty()) append({"PING"});
  news();
}

ReplicationStreamStats ReplicationStream::stats() const {
  return {.replication_id = id_,
          .running = running_,
          .first_offset = log_.begin(),
          .offset = log_.end(),
          .copies = copies_,
          .resumptions = resumptions_,
          .refused_resumptions = refused_resumptions_,
          .readers = readers_.stats()};
}

}  // namespace quorate::redis
