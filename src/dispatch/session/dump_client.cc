#include "quorate/dispatch/session/dump_client.h"

#include <algorithm>
#include <boost/unordered/unordered_flat_set.hpp>
#include <deque>
#include <functional>
#include <initializer_list>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/dispatch/engine/key_walk.h"
#include "quorate/dispatch/engine/scan_cursor.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/routing/gathered_reply.h"
#include "quorate/dispatch/session/local_client.h"
#include "quorate/dispatch/transactions/key_lock.h"
#include "quorate/object/key.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/protocol/resp/reply_writer.h"
#include "quorate/rdb/dump_payload.h"
#include "quorate/rdb/rdb_file.h"
#include "quorate/runtime/log.h"

#include "dispatch/snapshot/snapshot_dump.h"

namespace quorate::redis {
namespace {

std::string error_text(std::string_view reply) {
  return std::string(reply.substr(1, reply.find('\r') - 1));
}

constexpr std::string_view kKeysPerPage = "256";
constexpr size_t kKeysAtOnce = 32;
constexpr size_t kPieceBytes = 1 << 20;

class DumpSaver final : public LocalClient {
 public:
  DumpSaver(ShardEngine& engine, runtime::Executor& disk, std::shared_ptr<runtime::File> file,
            DumpFor purpose, SaveEnded ended, DumpMethod method)
      : LocalClient(engine.loop(), "dump:0"),
        engine_(engine),
        disk_(disk),
        file_(std::make_shared<OpenFile>(std::move(file), purpose)),
        purpose_(purpose),
        databases_(engine.settings().databases),
        map_(engine.databases()),
        ended_(std::move(ended)) {
    method == DumpMethod::snapshot ? begin_snapshot() : begin_scan();
  }

 private:
  struct OpenFile {
    OpenFile(std::shared_ptr<runtime::File> of, DumpFor purpose)
        : file(std::move(of)), writer(*file, purpose == DumpFor::replica) {}
    std::shared_ptr<runtime::File> file;
    RdbFileWriter writer;
  };

  void begin_snapshot();
  void begin_scan();
  void make_requests() override;
  void replied(std::string_view reply) override;
  void closed() override { end(runtime::fail("the node has ended")); }
  void write_libraries(std::string_view reply);
  void on_scan_page(std::string_view reply);
  void on_dumped_key(std::string_view reply);
  std::vector<std::string_view> dump_request(std::string_view name,
                                             std::initializer_list<std::string_view> options) const;
  void lock_large_key();
  void run_locked(std::initializer_list<std::string_view> options,
                  std::function<void(std::string_view reply)> replied);
  void request_piece(const std::string& cursor);
  void write_piece(bool first, std::string_view reply);
  void compare_with_local_replica();
  void unlock();
  void on_disk(std::function<void(RdbFileWriter&)> write, std::function<void()> written);
  void write_keys();
  void finish();
  void end(runtime::Status status);

  ShardEngine& engine_;
  runtime::Executor& disk_;
  std::shared_ptr<OpenFile> file_;  // used only on `disk_`
  const DumpFor purpose_;
  const unsigned databases_;
  const cluster::DatabaseMap map_;  // SWAPDB does not affect a running save.
  SaveEnded ended_;                 // null once it was called
  std::unique_ptr<SnapshotDump> snapshot_;

  // The remaining members are for the scan.
  unsigned db_ = 0;
  std::string cursor_ = "0";
  bool scanned_ = false;               // SCAN has reached the end of db_.
  std::vector<std::string> names_;     // not requested yet
  std::string keys_;                   // encoded for the file, not written yet
  std::deque<std::string> requested_;  // names whose replies are missing
  bool waiting_ = true;                // for the disk, a lock, a piece, or `in_pieces_`
  bool in_pieces_ = false;             // All members can dump a large collection in pieces.
  std::vector<std::string> large_;     // names of such collections
  std::shared_ptr<KeyLock> lock_;      // on the one that is being dumped
  uint64_t items_ = 0;                 // in its pieces so far
  std::string version_;                // of its key, while the local replica's is requested
  // After a failover the new coordinator scans the cursor's slot from its beginning, and Redis
  // crashes on a file that has a key twice. So in a cluster the hashes of that slot's names are
  // kept.
  uint16_t slot_ = 0;
  boost::unordered_flat_set<std::pair<uint64_t, uint64_t>> seen_in_slot_;
};

void DumpSaver::begin_snapshot() {
  const auto ended = [this](runtime::Status status) {
    if (status || status.error().code != SnapshotDump::kUnsupported) return end(std::move(status));
    spdlog::warn("This dump is not a point-in-time snapshot, because {}", status.error().message);
    begin_scan();
  };
  snapshot_ = std::make_unique<SnapshotDump>(engine_, disk_, file_->file, purpose_, ended);
}

// ---- the scan

void DumpSaver::begin_scan() {
  request({"CLIENT", "NO-TOUCH", "ON"});
  purpose_ == DumpFor::tool ? request({"FUNCTION", "DUMP"})
                            : request({"DYN.QUORUM", "R", "1", "W", "1"});
  check_piece_support(engine_, [this, back = loop_poster()](bool supported) {
    back([this, supported] {
      in_pieces_ = supported;
      waiting_ = false;
      go_on();
    });
  });
}

void DumpSaver::make_requests() {
  if (unanswered() != 0) return;
  if (!version_.empty()) return request(dump_request(lock_->key().name, {"SMALL"}));
  if (waiting_) return;
  if (keys_.size() >= kPieceBytes) return write_keys();
  if (!large_.empty()) return lock_large_key();
  if (!names_.empty()) {
    for (size_t count = std::min(kKeysAtOnce, names_.size()); count > 0; --count) {
      request(in_pieces_ ? dump_request(names_.back(), {"SMALL"})
                         : dump_request(names_.back(), {}));
      requested_.push_back(std::move(names_.back()));
      names_.pop_back();
    }
    return;
  }
  if (!scanned_) return request({"SCAN", cursor_, "COUNT", kKeysPerPage});
  if (!keys_.empty()) return write_keys();
  if (++db_ == databases_) return finish();
  scanned_ = false;
  request({"SELECT", std::to_string(db_)});
}

void DumpSaver::replied(std::string_view reply) {
  if (reply.starts_with('-')) return end(runtime::fail(error_text(reply)));
  if (!requested_.empty()) return on_dumped_key(reply);
  if (!version_.empty()) {
    // A null says that the key has expired, and the stream of changes removes it.
    if (std::exchange(version_, {}) == reply || reply == reply::kNullBulk) return unlock();
    return end(runtime::fail("this node lags behind the coordinator of a large key"));
  }
  if (reply.starts_with('*')) return on_scan_page(reply);
  if (reply.starts_with('$')) write_libraries(reply);
}

std::vector<std::string_view> DumpSaver::dump_request(
    std::string_view name, std::initializer_list<std::string_view> options) const {
  std::vector<std::string_view> words{"DYN.DUMP", name};
  if (purpose_ == DumpFor::replica) words.emplace_back("EARLY");
  words.insert(words.end(), options);
  return words;
}

void DumpSaver::on_dumped_key(std::string_view reply) {
  if (reply.starts_with(':')) {
    large_.push_back(std::move(requested_.front()));
  } else if (reply != reply::kNullBulk) {
    keys_ += ReplyReader(reply).bulk();
  }
  requested_.pop_front();
}

// ---- a large collection, in pieces and under a lock, so that it is dumped as it was at one moment

void DumpSaver::lock_large_key() {
  waiting_ = true;
  const auto db = static_cast<uint16_t>(db_);
  const object::Key key = object::Key::of(large_.back(), db, engine_.hash_seed());
  Request options;
  options.keys = {&key, 1};
  options.db = db;
  options.no_touch = options.may_exceed_memory = options.by_internal_client = true;
  const auto lock = std::make_shared<KeyLock>(engine_, options, KeyLock::Crash::any_prefix);
  lock_ = lock;
  lock->take([this, back = loop_poster()](std::string_view error) {
    back([this, error = std::string(error)] {
      if (!error.empty()) return end(runtime::fail(error_text(error)));
      // The key may have become small meanwhile, or a string.
      run_locked({"SMALL"}, [this](std::string_view reply) {
        if (reply.starts_with(':')) return request_piece({});
        if (reply != reply::kNullBulk) keys_ += ReplyReader(reply).bulk();
        unlock();
      });
    });
  });
  large_.pop_back();
}

void DumpSaver::run_locked(std::initializer_list<std::string_view> options,
                           std::function<void(std::string_view)> replied) {
  if (lock_ == nullptr) return;  // The dump has ended.
  lock_->run(dump_request(lock_->key().name, options),
             [this, back = loop_poster(), replied = std::move(replied)](std::string_view bytes) {
               back([this, replied, reply = std::string(bytes)] {
                 if (lock_ == nullptr) return;
                 is_error(reply) ? end(runtime::fail(error_text(reply))) : replied(reply);
               });
             });
}

void DumpSaver::request_piece(const std::string& cursor) {
  run_locked({"FROM", cursor},
             [this, first = cursor.empty()](std::string_view reply) { write_piece(first, reply); });
}

void DumpSaver::write_piece(bool first, std::string_view reply) {
  if (reply == reply::kNullBulk) {  // The key has expired or was flushed.
    if (!first) on_disk([](RdbFileWriter& writer) { writer.drop_pieces(); }, [] {});
    return unlock();
  }
  ReplyReader parts(reply);
  parts.number('*');
  const std::string head(parts.bulk());
  items_ = (first ? 0 : items_) + parts.number(':');
  std::string bytes(parts.bulk());
  const std::string cursor(parts.bulk());
  if (!parts.finished()) return end(runtime::fail("the reply to DYN.DUMP is malformed"));
  on_disk(
      [first, db = map_.shown(db_), head, bytes = std::move(bytes)](RdbFileWriter& writer) {
        if (first) writer.begin_pieces(db, head);
        writer.piece(bytes);
      },
      [this, cursor] { cursor.empty() ? compare_with_local_replica() : request_piece(cursor); });
  if (!cursor.empty()) return;
  on_disk([items = items_](RdbFileWriter& writer) { writer.end_pieces(items); }, [] {});
}

// The replication stream continues from this node's copy of the key, but the pieces come from the
// coordinator. A change of a list or stream that only the coordinator has would be applied twice.
void DumpSaver::compare_with_local_replica() {
  if (lock_ == nullptr) return;
  const cluster::ClusterView& view = engine_.cluster().view();
  const uint16_t slot = lock_->key().slot;
  if (purpose_ == DumpFor::tool || view.self_coordinates(slot) || !view.holds(slot, view.self())) {
    return unlock();
  }
  run_locked({"SMALL"}, [this](std::string_view reply) {
    if (!reply.starts_with(':') || reply == ":0\r\n") return unlock();
    version_ = reply;
    go_on();
  });
}

void DumpSaver::unlock() {
  std::exchange(lock_, nullptr)->abandon();
  waiting_ = false;
  go_on();
}

// ---- the file

void DumpSaver::on_disk(std::function<void(RdbFileWriter&)> write, std::function<void()> written) {
  disk_.post(
      [file = file_, write = std::move(write), written = std::move(written), back = loop_poster()] {
        write(file->writer);
        back(written);
      });
}

void DumpSaver::write_libraries(std::string_view reply) {
  const std::string payload(ReplyReader(reply).bulk());
  const auto opened = open_payload(payload);
  disk_.post([file = file_, libraries = std::string(opened ? opened->value : "")] {
    file->writer.libraries(libraries);
  });
}

void DumpSaver::on_scan_page(std::string_view reply) {
  const auto page = ScanPage::parse(reply);
  if (!page) return end(runtime::fail("the reply to SCAN is malformed"));
  cursor_ = std::to_string(page->cursor);
  scanned_ = page->cursor == 0;
  ReplyReader names(page->keys);
  const uint16_t slot = slot_of(place_in(page->cursor));
  std::vector<std::pair<uint64_t, uint64_t>> seen;
  for (uint64_t i = 0; i < page->count; ++i) {
    const std::string_view name = names.bulk();
    const auto [low, high] = XXH3_128bits_withSeed(name.data(), name.size(), engine_.hash_seed());
    if (seen_in_slot_.contains({low, high})) continue;
    names_.emplace_back(name);
    if (object::key_slot(name, static_cast<uint16_t>(db_)) == slot) seen.emplace_back(low, high);
  }
  if (std::exchange(slot_, slot) != slot || scanned_) seen_in_slot_ = {};
  if (engine_.clustered() && !scanned_) seen_in_slot_.insert(seen.begin(), seen.end());
}

void DumpSaver::write_keys() {
  waiting_ = true;
  on_disk([db = map_.shown(db_),
           keys = std::exchange(keys_, {})](RdbFileWriter& writer) { writer.keys(db, keys); },
          [this] {
            waiting_ = false;
            go_on();
          });
}

void DumpSaver::finish() {
  waiting_ = true;
  disk_.post([file = file_, back = loop_poster(), this] {
    runtime::Status status = file->writer.finish();
    if (status) status = file->file->sync_data();
    back([this, status = std::move(status)] { end(status); });
  });
}

void DumpSaver::end(runtime::Status status) {
  if (!ended_) return;
  if (snapshot_ != nullptr) snapshot_->cancel();
  if (lock_ != nullptr) std::exchange(lock_, nullptr)->abandon();
  version_.clear();
  std::exchange(ended_, nullptr)(std::move(status));
  close();
}

}  // namespace

std::unique_ptr<runtime::Stream> make_dump_saver(ShardEngine& engine, runtime::Executor& disk,
                                                 std::shared_ptr<runtime::File> file,
                                                 DumpFor purpose, SaveEnded ended,
                                                 DumpMethod method) {
  return std::make_unique<DumpSaver>(engine, disk, std::move(file), purpose, std::move(ended),
                                     method);
}

}  // namespace quorate::redis
