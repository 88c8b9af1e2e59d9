#include "quorate/psync/master/replication_stream.h"

#include <algorithm>
#include <utility>

#include "quorate/cluster/node_identity.h"
#include "quorate/protocol/resp/command_text.h"
#include "quorate/protocol/table/index_texts.h"
#include "quorate/rdb/dump_payload.h"
#include "quorate/runtime/log.h"
#include "quorate/scripts/function_libraries.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kStreamTickUs = 1'000'000;
constexpr uint64_t kPingS = 10;  // The default of Redis's repl-ping-replica-period.
// The stream ends after this time without replicas, which is the default of repl-backlog-ttl.
constexpr uint64_t kBacklogTtlS = 3600;
// The slots of a database are flushed one by one, on several nodes. FLUSHDB is sent once no slot
// has been flushed for this long.
constexpr uint64_t kFlushQuietUs = 20'000;
// Pieces of large keys are paused while a replica has this much of the stream still to read.
constexpr uint64_t kPieceWindowBytes = uint64_t{8} << 20;

// A replica keeps an open transaction in memory, so a larger one ends although that is no cut.
constexpr uint64_t kStreamTransactionBytesMax = uint64_t{32} << 20;

// A failed base is reported for this long, and a backup repeats its attempt well before that.
constexpr uint64_t kBaseFailureUs = 600'000'000;

// A Redis replica retries after this error code.
constexpr std::string_view kOutOfReach =
    "-LOADING a part of the cluster's keys cannot be reached now\r\n";

}  // namespace

ReplicationStream::ReplicationStream(ShardEnv& env, Sharded<ChangeFeeds> feeds,
                                     const FunctionLibraries& functions,
                                     SnapshotParticipant& snapshots, Sharded<SessionTable> sessions)
    : env_(env),
      feeds_(feeds),
      functions_(functions),
      replicas_(env, sessions, backlog_, [this] { pace_pieces(); }),
      transaction_(env, snapshots, backlog_,
                   {[this] { return state(); },
                    [this] { return replicas_.has_server() && !is_server_syncing_; },
                    [this] {
                      if (!is_server_syncing_) end_transaction();
                      send_and_trim();
                    }}),
      restore_points_(env, snapshots,
                      {[this] { return state(); },
                       [this](const RestorePointMark& mark) { return append(mark); }}),
      last_restore_point_(env),
      flush_(env, snapshots,
             {[this] { return running_ && !replicas_.empty(); },
              [this] { return !flushed_.empty(); }}) {
  id_ = env.control().info().run_id;
}

StreamBarrier::StreamState ReplicationStream::state() const {
  return {backlog_.end(), writing_rdb_, !flushed_.empty()};
}

std::optional<std::vector<RemoteSlots>> ReplicationStream::remote_slots() const {
  std::vector<RemoteSlots> remote_slots;
  if (!env_.clustered()) return remote_slots;
  const cluster::ClusterView& view = env_.cluster().view();
  for (unsigned number = 0; number < object::kSlots; ++number) {
    const auto slot = static_cast<uint16_t>(number);
    if (view.holds(slot, view.self())) continue;
    const auto place = view.leader(slot);
    if (place == cluster::ClusterView::kNobody) return std::nullopt;
    const object::NodeId& node = view.member(place).id;
    auto at = std::ranges::find(remote_slots, node, &RemoteSlots::node);
    if (at == remote_slots.end()) at = remote_slots.insert(at, {node, {}});
    at->slots.add(slot);
  }
  return remote_slots;
}

// ---- replicas

void ReplicationStream::join(NewReplica replica) {
  if (!running_) {
    auto now = remote_slots();
    if (!now) return replica.send_reply(std::string(kOutOfReach));
    remote_slots_ = *std::move(now);
  }
  const bool partial = running_ && !replica.legacy_sync && replica.replication_id == id_ &&
                       replica.offset >= backlog_.begin() && replica.offset <= backlog_.end();
  const runtime::Status is_complete = env_.cluster().view().left_out().check_none();
  if (!partial && !replica.is_backup && !is_complete) {
    return replica.send_reply("-ERR The full copy is refused: " + is_complete.error().message +
                              "\r\n");
  }
  replicas_.add(replica);
  has_had_backup_ = has_had_backup_ || replica.is_backup;
  if (partial) {
    ++partial_syncs_;
    spdlog::info("The replica at {} resumes with a partial resynchronisation at offset {}",
                 replica.address, replica.offset);
    replica.send_reply("+CONTINUE " + id_ + "\r\n");
    const bool has_own_multi = replica.is_server() && own_multis_.contains(replica.offset);
    const std::string_view prefix = has_own_multi ? StreamTransaction::kMulti : "";
    replicas_.begin_at(replica.client, replica.offset + prefix.size(), prefix);
    transaction_.seek_cut();
    if (replica.is_backup) append_backup_source();
    return replicas_.send_stream(replica.client);
  }
  ++full_syncs_;
  if (!replica.legacy_sync && replica.replication_id != "?") ++refused_partial_syncs_;
  spdlog::info("The replica at {} gets a full resynchronisation", replica.address);
  waiting_.push_back(std::move(replica));
  if (!running_) start();
  if (!writing_rdb_) begin_full_sync();
}

void ReplicationStream::left(uint64_t client) {
  replicas_.left(client);
  restore_points_.left(client);
}

void ReplicationStream::backup_confirmed(uint64_t client, uint64_t offset, uint64_t time_ms) {
  if (!replicas_.contains(client)) return;
  restore_points_.confirmed(client, std::min(offset, backlog_.end()));
  last_restore_point_.note_stored(time_ms);
  last_restore_point_.share(true);
}

void ReplicationStream::set_backup_source(BackupSource source) {
  backup_source_ = std::move(source);
  if (!running_) return;
  append_backup_source();
  send_and_trim();
}

void ReplicationStream::backup_base_failed(uint64_t client) {
  if (replicas_.contains(client)) base_failed_us_ = env_.loop().clock().monotonic_us();
}

void ReplicationStream::request_restore_point(uint64_t client, int64_t number) {
  if (!replicas_.contains(client)) return;
  append({"PING", std::to_string(number)});
  send_and_trim();
  restore_points_.request_one(client);
}

void ReplicationStream::resend(uint64_t client, uint16_t shown_db, std::string name) {
  if (replicas_.contains(client)) send_whole(databases_.stored(shown_db), std::move(name));
}

void ReplicationStream::send_whole(uint16_t db, std::string name) {
  const uint16_t slot = env_.placement().key(name, db).slot;
  auto note = [slot, db, name = std::move(name), feeds = feeds_](ShardEnv& there) {
    const auto& sources = feeds.of(there).sources;
    if (sources != nullptr)
      sources->note_whole(object::Key::in_slot(slot, name, db, there.hash_seed()));
  };
  env_.handle_of(slot).run_or_post(std::move(note));
}

void ReplicationStream::start() {
  running_ = true;
  ++number_;
  databases_ = env_.databases();
  libraries_ = env_.cluster().view().function_libraries().get();
  indexes_ = env_.cluster().view().search_indexes();
  users_ = env_.cluster().view().users();
  last_replica_s_ = seconds_;
  for (unsigned shard = 0; shard < env_.shards(); ++shard) {
    const uint64_t number = number_;
    auto send = [this, shard, number](size_t source, ShardChanges::Batch batch) {
      env_.loop().post([this, shard, number, source, batch = std::move(batch)] {
        if (running_ && number == number_) on_batch(shard, source, batch);
      });
    };
    env_.handle(shard).run_or_post([number, send = std::move(send), remote_slots = remote_slots_,
                                    all = feeds_](ShardEnv& there) {
      ChangeFeeds& feeds = all.of(there);
      feeds.sources = std::make_unique<ChangeSources>(there, feeds, number, remote_slots, send);
    });
  }
  second_ = env_.loop().start_timer(kStreamTickUs, kStreamTickUs, [this] { each_second(); });
}

// Ends the stream and disconnects all replicas. They then need a full resynchronisation.
void ReplicationStream::end() {
  if (!running_) return;
  running_ = writing_rdb_ = pieces_paused_ = has_had_backup_ = false;
  is_server_syncing_ = false;
  replicas_.close_all();
  transaction_.clear();
  own_multis_.clear();
  restore_points_.clear();
  waiting_.clear();
  syncing_.clear();
  flushed_.clear();
  // This may run inside a callback of one of the timers, so they are destroyed later.
  env_.loop().post([note_flush = std::move(flush_timer_), second = std::move(second_)] {});
  backlog_ = {};
  id_ = cluster::random_hex(env_.random(), 20);
  feeds_.run_on_all([](ChangeFeeds& each) { each.sources = nullptr; });
}

// ---- full resynchronisation

void ReplicationStream::begin_full_sync() {
  writing_rdb_ = true;
  env_.on_every_shard_async<bool>(
      [feeds = feeds_](ShardEnv& each, Continuation<bool> begun) {
        if (feeds.of(each).sources == nullptr) return;  // the stream has ended
        feeds.of(each).sources->begin_full_sync(
            [begun = std::move(begun)]() mutable { begun(true); });
      },
      [this, number = number_](const auto&) {
        // Posting puts this after the batches that the shards have already sent.
        env_.loop().post([this, number] {
          if (running_ && number == number_) write_rdb();
        });
      });
}

// All earlier batches are now in the backlog. The changes in later ones may be in the RDB file too.
void ReplicationStream::write_rdb() {
  is_server_syncing_ = std::ranges::any_of(waiting_, &NewReplica::is_server);
  if (is_server_syncing_) {
    transaction_.enable();
    transaction_.open();
  }
  const uint64_t offset = backlog_.end();
  selected_.reset();
  // The PING keeps a replica that has yet to load the file from showing the newest offset.
  append({"PING"});
  resends_definitions_ = true;
  append_definitions();
  append_backup_source();
  for (const NewReplica& replica : std::exchange(waiting_, {})) {
    const std::string_view prefix = replica.is_server() ? StreamTransaction::kMulti : "";
    if (replica.is_server()) own_multis_.insert(offset - prefix.size());
    const std::string at = id_ + " " + std::to_string(offset - prefix.size());
    replica.send_reply(replica.legacy_sync ? "" : "+FULLRESYNC " + at + "\r\n");
    replicas_.begin_at(replica.client, offset, prefix);
    syncing_.push_back(replica.client);
  }
  ServerControl& control = env_.control();
  control.executor().post([this, &control, number = number_] {
    control.make_dump(DumpFor::replica, [this, number](auto rdb) {
      env_.loop().post([this, number, rdb = std::move(rdb)]() mutable {
        if (running_ && number == number_) on_rdb_written(std::move(rdb));
      });
    });
  });
}

void ReplicationStream::on_rdb_written(runtime::Result<std::shared_ptr<runtime::File>> rdb) {
  env_.on_every_shard<bool>(
      [feeds = feeds_](ShardEnv& each) {
        if (feeds.of(each).sources != nullptr) feeds.of(each).sources->end_full_sync();
        return true;
      },
      [](const auto&) {});
  base_failed_us_.reset();
  if (!rdb) {
    spdlog::error("The RDB file for replicas could not be written: {}", rdb.error().message);
    base_failed_us_ = env_.loop().clock().monotonic_us();
  }
  for (const uint64_t client : std::exchange(syncing_, {})) {
    if (rdb) {
      replicas_.send_rdb(client, *rdb);
    } else {
      replicas_.close(client);
    }
  }
  writing_rdb_ = is_server_syncing_ = false;
  is_batch_outdated_ = transaction_.is_open();
  transaction_.seek_cut();
  if (!waiting_.empty()) begin_full_sync();
}

// ---- the stream

void ReplicationStream::on_batch(unsigned shard, size_t source, const ShardChanges::Batch& batch) {
  if (batch.lost) {
    spdlog::warn("Changes were lost: replicas of this node need a full resynchronisation");
    return end();
  }
  // A flush while the link is down begins a full resynchronisation. Passing it on would leave the
  // replicas with a part of the keys, and would empty a master that is also our replica.
  const auto& master = env_.cluster().view().followed();
  if (!batch.flushed.empty() && master && !env_.role().master_link().is_link_up(master->linked)) {
    spdlog::warn("Resynchronising with the master: replicas of this node are disconnected");
    return end();
  }
  feeds_.post(shard, [source, number = number_](ChangeFeeds& there) {
    const auto& sources = there.sources;
    if (sources != nullptr && sources->number() == number) sources->acknowledge_batch(source);
  });
  for (const uint16_t db : batch.flushed) note_flush(db);
  for (const std::string& name : batch.moved) send_whole(0, name);
  const bool is_cut = is_consistent_cut(batch);
  if (!is_cut) transaction_.open();
  append(batch);
  const bool is_too_large = !is_cut && transaction_.bytes() > kStreamTransactionBytesMax;
  if (is_too_large && replicas_.has_server())
    spdlog::warn("Redis replicas get changes out of order, because too many are waiting");
  if (is_cut || is_too_large) end_transaction();
  send_and_trim();
}

// A stream with a single source needs no barrier.
bool ReplicationStream::is_consistent_cut(const ShardChanges::Batch& batch) {
  if (std::exchange(is_batch_outdated_, false) || !batch.is_complete || env_.shards() > 1 ||
      is_server_syncing_ || !flushed_.empty() || env_.placement().is_changing()) {
    return false;
  }
  if (!env_.clustered()) return true;
  return env_.cluster().view().groups().all().size() == 1 && remote_slots_.empty() &&
         !feeds_.local().sources->is_catching_up();
}

void ReplicationStream::end_transaction() {
  if (!transaction_.is_open()) return;
  transaction_.close();
  append_definitions();
}

// A batch outside of an open transaction gets one of its own. Commands that older servers refuse
// then follow the EXEC, because they would abort the whole batch.
void ReplicationStream::append(const ShardChanges::Batch& batch) {
  size_t count = 0;
  for (const ShardChanges::Part& part : batch.parts) count += part.commands.count;
  const bool has_own_transaction = count > 1 && !transaction_.is_open();
  if (has_own_transaction) append({"MULTI"});
  for (const auto& [db, commands] : batch.parts) {
    if (commands.text.empty()) continue;
    select(db);
    backlog_.append(commands.text);
  }
  if (has_own_transaction) append({"EXEC"});
  for (const auto& [db, commands] : batch.parts) {
    if (commands.newer.empty()) continue;
    select(db);
    if (transaction_.is_open()) {
      transaction_.append_optional(commands.newer);
    } else {
      backlog_.append(commands.newer);
    }
  }
}

void ReplicationStream::append(std::initializer_list<std::string_view> command) {
  std::string bytes;
  append_command(bytes, command);
  backlog_.append(bytes);
}

bool ReplicationStream::append(const RestorePointMark& mark) {
  if (is_server_syncing_) return false;
  end_transaction();
  append({"PING", mark.argument()});
  send_and_trim();
  return true;
}

void ReplicationStream::select(uint16_t db) {
  const uint16_t shown = databases_.shown(db);
  if (std::exchange(selected_, shown) != shown) append({"SELECT", std::to_string(shown)});
}

void ReplicationStream::cluster_changed() {
  if (!running_) return;
  if (remote_slots() != remote_slots_) {
    spdlog::warn("Slots have moved: replicas of this node need a full resynchronisation");
    return end();
  }
  if (databases_ != env_.databases()) {
    if (writing_rdb_) return end();  // The RDB file might have either numbering.
    append_swaps();
  }
  append_definitions();
  const auto& users = env_.cluster().view().users();
  if (*std::exchange(users_, users) != *users) append({"PING", kUsersChangedMark});
  send_and_trim();
}

void ReplicationStream::append_swaps() {
  const cluster::DatabaseMap& now = env_.databases();
  for (unsigned db = 0; db < env_.settings().databases; ++db) {
    const unsigned other = databases_.shown(now.stored(db));
    if (other == db) continue;
    transaction_.open();
    append({"SWAPDB", std::to_string(db), std::to_string(other)});
    databases_.swap(static_cast<uint16_t>(db), static_cast<uint16_t>(other));
  }
}

void ReplicationStream::append_backup_source() {
  if (has_had_backup_) append({"PING", backup_source_.text()});
}

// A replica that lacks these commands would abort an open transaction, so they wait for its end.
void ReplicationStream::append_definitions() {
  if (transaction_.is_open()) return;
  const bool resends = std::exchange(resends_definitions_, false);
  const void* const libraries = env_.cluster().view().function_libraries().get();
  const bool have_changed = std::exchange(libraries_, libraries) != libraries;
  if (have_changed || (resends && !functions_.all().empty())) append_functions();
  if (const auto known = indexes_; known != env_.cluster().view().search_indexes()) {
    append_indexes(*known);
  }
  if (resends) append_indexes({});
}

// Redis before 7.0 has no functions and refuses this command.
void ReplicationStream::append_functions() {
  append({"FUNCTION", "RESTORE", seal_payload(functions_.encode()), "FLUSH"});
}

void ReplicationStream::append_indexes(const cluster::SharedTexts& known) {
  indexes_ = env_.cluster().view().search_indexes();
  const std::string commands = index_commands_between(known, *indexes_);
  if (commands.empty()) return;
  select(env_.databases().stored(0));
  backlog_.append(commands);
}

// ---- flushes

void ReplicationStream::note_flush(uint16_t db) {
  flushed_[db] = env_.loop().clock().monotonic_us();
  if (flush_timer_ != nullptr) return;
  flush_timer_ =
      env_.loop().start_timer(kFlushQuietUs, kFlushQuietUs, [this] { append_flushes(); });
}

// Sends FLUSHDB for each database whose slot flushes have stopped. The keys that it has now,
// because they are new or were not flushed, are then sent again.
void ReplicationStream::append_flushes() {
  const uint64_t now = env_.loop().clock().monotonic_us();
  std::vector<uint16_t> quiet;
  for (const auto& [db, at] : flushed_) {
    if (now - at >= kFlushQuietUs) quiet.push_back(db);
  }
  for (const uint16_t db : quiet) {
    flushed_.erase(db);
    transaction_.open();
    is_batch_outdated_ = true;
    select(db);
    append({"FLUSHDB"});
    if (db == env_.databases().stored(0)) {  // FLUSHDB has dropped the indexes.
      indexes_ = std::make_shared<const cluster::SharedTexts>();
      append_definitions();
    }
    env_.on_every_shard<bool>(
        [db, feeds = feeds_](ShardEnv& each) {
          const auto& sources = feeds.of(each).sources;
          return sources == nullptr || sources->note_all(db);
        },
        [this, number = number_](const std::vector<bool>& all) {
          const bool old = !running_ || number != number_;
          if (old || !std::ranges::contains(all, false)) return;
          spdlog::warn(
              "A part of a database was flushed: replicas need "
              "a full resynchronisation");
          end();
        });
  }
  const auto ended = flushed_.empty() ? std::move(flush_timer_) : nullptr;
  send_and_trim();
}

// ---- flow control and periodic work

void ReplicationStream::send_and_trim() {
  replicas_.send_appended();
  const uint64_t kept = std::min(backlog_.end(), env_.settings().replication_backlog_bytes);
  backlog_.discard_before(
      std::min({backlog_.end() - kept, replicas_.first_needed(), restore_points_.first_needed()}));
  own_multis_.erase(own_multis_.begin(), own_multis_.lower_bound(backlog_.begin()));
  pace_pieces();
}

// Pauses the pieces of large keys while replicas lag. Otherwise a key of several GB would pile up
// in the backlog and exceed their output limit.
void ReplicationStream::pace_pieces() {
  const uint64_t unread = backlog_.end() - std::min(backlog_.end(), replicas_.first_needed());
  const bool paused = unread > (pieces_paused_ ? kPieceWindowBytes / 2 : kPieceWindowBytes);
  if (std::exchange(pieces_paused_, paused) == paused) return;
  feeds_.run_on_all([paused](ChangeFeeds& each) {
    if (each.sources != nullptr) each.sources->pause_pieces(paused);
  });
}

void ReplicationStream::each_second() {
  ++seconds_;
  replicas_.each_second();
  restore_points_.each_second();
  last_restore_point_.share(restore_points_.connected_backups() != 0);
  if (!replicas_.empty()) last_replica_s_ = seconds_;
  if (seconds_ - last_replica_s_ > kBacklogTtlS) return end();
  if (seconds_ % kPingS == 0 && !replicas_.empty()) append({"PING"});
  send_and_trim();
}

ReplicationStreamStats ReplicationStream::stats() const {
  return {.replication_id = id_,
          .running = running_,
          .first_offset = backlog_.begin(),
          .offset = backlog_.end(),
          .copies = full_syncs_,
          .partial_syncs = partial_syncs_,
          .refused_partial_syncs = refused_partial_syncs_,
          .backups = restore_points_.connected_backups(),
          .backup_time_ms = last_restore_point_.time_ms(),
          .has_base_failed = base_failed_us_ &&
                             env_.loop().clock().monotonic_us() < *base_failed_us_ + kBaseFailureUs,
          .readers = replicas_.stats()};
}

}  // namespace quorate::redis
