#include "tools/backup/recording.h"

#include <fmt/format.h>
#include <utility>

#include "quorate/protocol/resp/command_text.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/protocol/table/index_texts.h"
#include "quorate/psync/master/backup_marks.h"
#include "quorate/psync/master/restore_points.h"
#include "quorate/psync/remote/import_ops.h"
#include "quorate/runtime/assert.h"
#include "quorate/runtime/utc_time.h"
#include "quorate/session/internal/propagated_command.h"

#include "tools/import/remote_server.h"

namespace quorate::redis {

Recording::Recording(const BackupJob& job, const ServerUrl& node, uint64_t number,
                     std::optional<BackupGeneration> resumed, std::function<void()> changed)
    : job_(job),
      node_(node),
      number_(number),
      resumed_(std::move(resumed)),
      changed_(std::move(changed)),
      reader_(*job.source.connector, node),
      worker_(
          job.loop, [this](Worker& worker) { run(worker); },
          [this] {
            has_ended_ = true;
            changed_();
          }) {}

void Recording::run(Worker& worker) {
  std::optional<StreamPosition> from;
  if (resumed_) from = {resumed_->index.replication_id, resumed_->index.points.back().offset};
  status_ = reader_.read(worker, from, *this);
}

uint64_t Recording::stalled_us() const {
  return confirmed_us_ ? job_.loop.clock().monotonic_us() - *confirmed_us_ : 0;
}

runtime::Status Recording::checked(runtime::Status written) {
  has_disk_failed_ = !written;
  return written;
}

runtime::Status Recording::on_full_sync(const StreamPosition& position) {
  if (resumed_) {
    job_.say(fmt::format("{} cannot resume the stream, so the backup has a gap after {}",
                         node_.address(),
                         runtime::format_utc_time(resumed_->index.points.back().second())));
  }
  job_.say("Receiving a new base from " + node_.address());
  writer_ = std::make_unique<GenerationWriter>(job_.folder);
  return checked(writer_->begin(number_, position.replication_id));
}

runtime::Status Recording::on_rdb(std::string_view bytes) {
  return checked(writer_->add_to_base(bytes));
}

runtime::Status Recording::on_stream_begin() {
  if (writer_ == nullptr) {
    writer_ = std::make_unique<GenerationWriter>(job_.folder);
    if (auto opened = checked(writer_->resume(*resumed_)); !opened) return opened;
    job_.say(fmt::format("Resuming '{}' from {} without a gap", writer_->path(), node_.address()));
  }
  resumed_.reset();
  confirm();
  return store_users();
}

// A refusal leaves the users out. Any other failure ends the recording, so that it is repeated.
runtime::Status Recording::store_users() {
  RemoteServer node(*job_.source.connector, node_);
  node.set_options({.attempts = 1, .accepts_loading = true});
  const auto reply = node.call(worker_, 0, {"ACL", "LIST"});
  if (!reply) return std::unexpected(reply.error());
  std::string lines;
  if (!is_error(*reply)) {
    for (const std::string_view line : texts_in(*reply)) lines.append(line).append("\n");
  }
  if (std::exchange(users_, lines) == lines) return {};
  if (!lines.empty()) return checked(writer_->store_users(lines));
  job_.say("The backup has no users, because it may not run ACL LIST");
  return {};
}

runtime::Status Recording::add_optional_command(Args words) {
  std::vector<std::string_view> script{"EVAL", kOptionalCommandScript, "0"};
  script.insert(script.end(), words.begin(), words.end());
  std::string encoded;
  append_command(encoded, script);
  return checked(writer_->add_command(encoded));
}

runtime::Status Recording::on_command(Args words, std::string_view encoded) {
  // A replay ends at a restore point, and so needs no transactions. Also, the stream may begin
  // within a transaction.
  if (same_name(words[0], "MULTI") || same_name(words[0], "EXEC")) return {};
  if (is_index_command(words[0])) return add_optional_command(words);
  // The stream has a FLUSHALL as one FLUSHDB for each database.
  if (same_name(words[0], "FLUSHDB")) {
    if (auto marked = checked(writer_->mark_flush()); !marked) return marked;
  }
  if (!same_name(words[0], "PING")) return checked(writer_->add_command(encoded));
  if (words.back() == kUsersChangedMark) return store_users();
  if (const auto source = BackupSource::parse(words.back()))
    return checked(writer_->store_source(*source));
  if (const auto command = command_in_backup_mark(words.back()); !command.empty())
    return add_optional_command(command);
  const auto mark = RestorePointMark::of(words);
  const bool is_first = !writer_->last_point();
  if (!mark || (is_first && mark->during_full_sync)) return {};
  if (auto added = checked(writer_->add_point(mark->time_ms, reader_.position().offset)); !added)
    return added;
  if (is_first) {
    job_.say(fmt::format("'{}' can be restored from {} on; its base has {} bytes", writer_->path(),
                         runtime::format_utc_time(mark->time_ms / 1000), writer_->base_bytes()));
  }
  has_point_ = true;
  job_.on_restore_point();
  confirm();
  changed_();
  return {};
}

void Recording::report_failed_base() {
  QUORATE_ASSERT(generation() != nullptr);
  reader_.send({"REPLCONF", "BACKUP", kBaseFailedOffset, "0"});
}

void Recording::confirm() {
  const RestorePoint point =
      writer_->last_point().value_or(RestorePoint{.offset = reader_.position().offset});
  reader_.send({"REPLCONF", "BACKUP", std::to_string(point.offset), std::to_string(point.time_ms)});
  confirmed_us_ = job_.loop.clock().monotonic_us();
}

}  // namespace quorate::redis
