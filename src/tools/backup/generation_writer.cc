#include "quorate/tools/backup/generation_writer.h"

#include <fmt/format.h>
#include <tuple>
#include <utility>

#include "quorate/runtime/assert.h"
#include "quorate/runtime/remove_tree.h"

namespace quorate::redis {
namespace {

constexpr size_t kUnwrittenIncrementsMax = size_t{16} << 20;

// Writes to an open file succeed even after it has been removed.
runtime::Status check_files_exist(runtime::FileSystem& files, const BackupGeneration& generation) {
  for (const auto name :
       {BackupGeneration::kBase, BackupGeneration::kIncrements, BackupGeneration::kIndex}) {
    const auto file = files.open(generation.file(name), runtime::OpenMode::read_only);
    if (!file) return std::unexpected(file.error());
  }
  return {};
}

}  // namespace

GenerationWriter::~GenerationWriter() {
  // If this fails, resume() or BackupFolder::remove_partials() repeats it.
  if (!last_) {
    if (!generation_.path.empty())
      std::ignore = runtime::remove_tree(folder_.files(), generation_.path);
  } else if (increments_ != nullptr && !point_in_doubt_) {
    std::ignore = increments_->truncate(last_->increments.bytes);
  }
}

runtime::Status GenerationWriter::open(std::unique_ptr<runtime::File>& file, std::string_view name,
                                       runtime::OpenMode mode) {
  auto opened = folder_.files().open(generation_.file(name), mode);
  if (!opened) return std::unexpected(opened.error());
  file = *std::move(opened);
  return {};
}

runtime::Status GenerationWriter::begin(uint64_t number, std::string replication_id) {
  constexpr auto kMode = runtime::OpenMode::create_new;
  generation_ = {folder_.path_of_partial(number), {std::move(replication_id)}};
  runtime::Status status = folder_.files().make_directory(generation_.path);
  if (status) status = open(base_, BackupGeneration::kBase, kMode);
  if (status) status = open(increments_, BackupGeneration::kIncrements, kMode);
  if (status) status = open(index_, BackupGeneration::kIndex, kMode);
  return status;
}

runtime::Status GenerationWriter::resume(const BackupGeneration& generation) {
  constexpr auto kMode = runtime::OpenMode::read_write;
  first_ = generation.index.points.front();
  last_ = generation.index.points.back();
  written_ = last_->increments;
  generation_ = generation;
  generation_.index.points = {};
  runtime::Status status = open(increments_, BackupGeneration::kIncrements, kMode);
  if (status) status = increments_->truncate(written_.bytes);
  if (status) status = open(index_, BackupGeneration::kIndex, kMode);
  if (status) status = index_->truncate(generation_.index.whole_lines_bytes);
  return status;
}

runtime::Status GenerationWriter::add_to_base(std::string_view bytes) {
  QUORATE_ASSERT(base_ != nullptr);
  FilePrefix& base = generation_.index.base;
  runtime::Status status = base_->write_at(base.bytes, bytes);
  base.extend(bytes);
  return status;
}

runtime::Status GenerationWriter::add_command(std::string_view encoded) {
  unwritten_ += encoded;
  return unwritten_.size() < kUnwrittenIncrementsMax ? runtime::Status() : write_increments();
}

runtime::Status GenerationWriter::write_increments() {
  runtime::Status status = increments_->write_at(written_.bytes, unwritten_);
  written_.extend(unwritten_);
  unwritten_.clear();
  return status;
}

runtime::Status GenerationWriter::add_point(uint64_t time_ms, uint64_t offset) {
  // As in Redis, the annotation precedes the commands of its second.
  unwritten_ += fmt::format("#TS:{}\r\n", time_ms / 1000);
  runtime::Status status = write_increments();
  if (status) status = increments_->sync_data();
  if (status) status = check_files_exist(folder_.files(), generation_);
  if (!status) return status;
  const RestorePoint point{time_ms, written_, offset};
  point_in_doubt_ = true;
  status = append_to_index((last_ ? "" : generation_.index.first_line()) + point.line());
  if (status && !last_) status = publish(time_ms);
  if (!status) return status;
  point_in_doubt_ = false;
  first_ = first_.value_or(point);
  last_ = point;
  return {};
}

runtime::Status GenerationWriter::store_users(std::string_view lines) {
  const std::string name = BackupGeneration::users_file(last_point_ms());
  return runtime::replace_file(folder_.files(), generation_.file(name), lines);
}

runtime::Status GenerationWriter::store_source(const BackupSource& source) {
  auto& sources = generation_.sources;
  if (!sources.empty()) {
    BackupSource known = sources.rbegin()->second;
    // A flush after the first restore point is in the stream, and gets a mark instead.
    if (first_ && source.flush_ms > first_->time_ms) known.flush_ms = source.flush_ms;
    if (known == source) return {};
  }
  sources.insert_or_assign(last_point_ms(), source);
  const std::string name = fmt::format("{}{}", BackupGeneration::kSource, last_point_ms());
  return runtime::replace_file(folder_.files(), generation_.file(name), source.text());
}

runtime::Status GenerationWriter::mark_flush() {
  if (!generation_.flushed_after_ms.insert(last_point_ms()).second) return {};
  const std::string name = fmt::format("{}{}", BackupGeneration::kFlushMark, last_point_ms());
  return runtime::replace_file(folder_.files(), generation_.file(name), "");
}

runtime::Status GenerationWriter::append_to_index(const std::string& line) {
  size_t& end = generation_.index.whole_lines_bytes;
  const runtime::Status status = index_->write_at(end, line);
  end += line.size();
  return status ? index_->sync_data() : status;
}

// Completes the generation's files, and gives it its final name.
runtime::Status GenerationWriter::publish(uint64_t time_ms) {
  runtime::FileSystem& files = folder_.files();
  const std::string manifest = fmt::format("file {} seq 1 type b\nfile {} seq 1 type i\n",
                                           BackupGeneration::kBase, BackupGeneration::kIncrements);
  const std::string path = folder_.path_of_generation(time_ms);
  runtime::Status status = base_->sync_data();
  if (status)
    status = runtime::replace_file(files, generation_.file(BackupGeneration::kManifest), manifest);
  if (status) status = files.rename(generation_.path, path);
  if (!status) return status;
  generation_.path = path;
  return files.sync_directory(folder_.path());
}

}  // namespace quorate::redis
