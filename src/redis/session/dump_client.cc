#include "quorate/redis/session/dump_client.h"

#include <algorithm>
#include <boost/unordered/unordered_flat_set.hpp>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/object/key.h"
#include "quorate/redis/engine/shard_engine.h"
#include "quorate/redis/resp/reply_reader.h"
#include "quorate/redis/resp/reply_writer.h"

#include "redis/engine/key_walk.h"
#include "redis/engine/scan_cursor.h"
#include "redis/rdb/dump_payload.h"
#include "redis/rdb/rdb_file.h"
#include "redis/routing/gathered_reply.h"
#include "redis/session/local_client.h"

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
            DumpFor whom, SaveEnded ended)
      : LocalClient(engine.loop(), "dump:0"),
        engine_(engine),
        disk_(disk),
        file_(std::make_shared<OpenFile>(std::move(file), whom)),
        whom_(whom),
        databases_(engine.settings().databases),
        map_(engine.databases()),
        ended_(std::move(ended)) {
    request({"CLIENT", "NO-TOUCH", "ON"});
    whom == DumpFor::tool ? request({"FUNCTION", "DUMP"})
                          : request({"DYN.QUORUM", "R", "1", "W", "1"});
  }

 private:
  struct OpenFile {
    OpenFile(std::shared_ptr<runtime::File> of, DumpFor whom)
        : file(std::move(of)), writer(*file, whom == DumpFor::replica) {}
    std::shared_ptr<runtime::File> file;
    RdbFileWriter writer;
  };

  void make_requests() override;
  void replied(std::string_view reply) override;
  void closed() override { end(runtime::fail("the node has ended")); }
  void write_libraries(std::string_view reply);
  void take_page(std::string_view reply);
  void write_keys();
  void finish();
  void end(runtime::Status status);

  ShardEngine& engine_;
  runtime::Executor& disk_;
  std::shared_ptr<OpenFile> file_;  // which only `disk_` touches
  const DumpFor whom_;
  const unsigned databases_;
  const cluster::DatabaseMap map_;  // SWAPDB changes nothing for a save that is under way
  SaveEnded ended_;                 // null once it was called
  bool has_libraries_ = false;
  unsigned db_ = 0;
  std::string cursor_ = "0";
  bool scanned_ = false;            // the database
  std::vector<std::string> names_;  // to be asked for
  std::string keys_;                // as the file has them, to be written
  bool writing_ = false;
  // Another coordinator walks the cursor's slot from its beginning, and Redis crashes on a file
  // that has a key twice. So in a cluster the hashes of that slot's names are kept.
  uint16_t slot_ = 0;
  boost::unordered_flat_set<std::pair<uint64_t, uint64_t>> met_in_slot_;
};

void DumpSaver::make_requests() {
  if (unanswered() != 0 || writing_) return;
  if (keys_.size() >= kPieceBytes) return write_keys();
  if (!names_.empty()) {
    for (size_t count = std::min(kKeysAtOnce, names_.size()); count > 0; --count) {
      whom_ == DumpFor::tool ? request({"DYN.DUMP", names_.back()})
                             : request({"DYN.DUMP", names_.back(), "EARLY"});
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
  if (reply.starts_with('*')) return take_page(reply);
  const bool first = reply.starts_with('$') && !std::exchange(has_libraries_, true);
  if (first && whom_ == DumpFor::tool) return write_libraries(reply);
  if (reply.starts_with('$') && reply != reply::kNullBulk) keys_ += ReplyReader(reply).bulk();
}

void DumpSaver::write_libraries(std::string_view reply) {
  const std::string payload(ReplyReader(reply).bulk());
  const auto opened = open_payload(payload);
  disk_.post([file = file_, libraries = std::string(opened ? opened->value : "")] {
    file->writer.libraries(libraries);
  });
}

void DumpSaver::take_page(std::string_view reply) {
  const auto page = ScanPage::parse(reply);
  if (!page) return end(runtime::fail("SCAN has answered something else than a page"));
  cursor_ = std::to_string(page->cursor);
  scanned_ = page->cursor == 0;
  ReplyReader names(page->keys);
  const uint16_t slot = slot_of(place_in(page->cursor));
  std::vector<std::pair<uint64_t, uint64_t>> met;
  for (uint64_t i = 0; i < page->count; ++i) {
    const std::string_view name = names.bulk();
    const auto [low, high] = XXH3_128bits_withSeed(name.data(), name.size(), engine_.hash_seed());
    if (met_in_slot_.contains({low, high})) continue;
    names_.emplace_back(name);
    if (object::key_slot(name, static_cast<uint16_t>(db_)) == slot) met.emplace_back(low, high);
  }
  if (std::exchange(slot_, slot) != slot || scanned_) met_in_slot_ = {};
  if (engine_.clustered() && !scanned_) met_in_slot_.insert(met.begin(), met.end());
}

void DumpSaver::write_keys() {
  writing_ = true;
  disk_.post([file = file_, db = map_.shown(db_), keys = std::exchange(keys_, {}),
              back = way_back(), this] {
    file->writer.keys(db, keys);
    back([this] {
      writing_ = false;
      go_on();
    });
  });
}

void DumpSaver::finish() {
  writing_ = true;
  disk_.post([file = file_, back = way_back(), this] {
    runtime::Status status = file->writer.finish();
    if (status) status = file->file->sync_data();
    back([this, status = std::move(status)] { end(status); });
  });
}

void DumpSaver::end(runtime::Status status) {
  if (!ended_) return;
  std::exchange(ended_, nullptr)(std::move(status));
  close();
}

}  // namespace

std::unique_ptr<runtime::Stream> make_dump_saver(ShardEngine& engine, runtime::Executor& disk,
                                                 std::shared_ptr<runtime::File> file, DumpFor whom,
                                                 SaveEnded ended) {
  return std::make_unique<DumpSaver>(engine, disk, std::move(file), whom, std::move(ended));
}

}  // namespace quorate::redis
