#include "quorate/tools/backup/backup_folder.h"

#include <algorithm>
#include <fmt/format.h>
#include <iterator>
#include <memory>
#include <span>

#include "quorate/object/counter.h"
#include "quorate/rdb/rdb_file.h"
#include "quorate/runtime/remove_tree.h"
#include "quorate/runtime/utc_time.h"

#include "tools/backup/data_losses.h"

namespace quorate::redis {
namespace {

constexpr std::string_view kPartialGeneration = "partial-";

bool is_generation(std::string_view name) {
  constexpr std::string_view kShape = "00000000T000000.000Z";
  return std::ranges::equal(name, kShape, [](char found, char wanted) {
    return wanted == '0' ? found >= '0' && found <= '9' : found == wanted;
  });
}

uint64_t size_or_zero(runtime::FileSystem& files, const std::string& path) {
  const auto file = files.open(path, runtime::OpenMode::read_only);
  return file ? (*file)->size().value_or(0) : 0;
}

// Returns the times in those names that consist of the prefix and a time.
std::set<uint64_t> times_in_names(const std::vector<std::string>& names, std::string_view prefix) {
  std::set<uint64_t> times;
  for (const std::string& name : names) {
    if (!name.starts_with(prefix)) continue;
    if (const auto time_ms = object::parse_integer(name.substr(prefix.size())))
      times.insert(static_cast<uint64_t>(*time_ms));
  }
  return times;
}

bool has_no_keys(runtime::FileSystem& files, const std::string& path, uint64_t bytes) {
  const auto file = files.open(path, runtime::OpenMode::read_only);
  if (!file) return false;
  const auto first_key = RdbFileReader(**file, bytes).next();
  return first_key.has_value() && !first_key->has_value();
}

// Returns the time of the first restore point in that second, or 0. If a node has lost its data
// and restarted within one second, that is the point before the loss.
uint64_t first_point_in(const std::vector<BackupGeneration>& generations, uint64_t second) {
  for (const BackupGeneration& generation : generations) {
    const std::vector<RestorePoint>& points = generation.index.points;
    const auto point = std::ranges::find(points, second, &RestorePoint::second);
    if (point != points.end()) return point->time_ms;
  }
  return 0;
}

// Verifies the files of a generation, and appends them to another file unless that is null.
class VerifiedCopy {
 public:
  VerifiedCopy(runtime::FileSystem& files, runtime::File* to,
               const BackupFolder::Progress& progress)
      : files_(files), to_(to), progress_(progress) {}

  // Copies up to the generation's last point. If it finds damage, it removes the points that are
  // affected and returns false. An error is about the file that is written.
  runtime::Result<bool> copy(BackupGeneration& generation) {
    std::vector<RestorePoint>& points = generation.index.points;
    all_bytes_ = generation.index.base.bytes + points.back().increments.bytes;
    if (to_ != nullptr) status_ = to_->truncate(0);
    size_t good = 0;
    open(generation.file(BackupGeneration::kBase));
    if (copy_until(generation.index.base)) {
      open(generation.file(BackupGeneration::kIncrements));
      while (good < points.size() && copy_until(points[good].increments)) ++good;
    }
    if (!status_) return std::unexpected(status_.error());
    if (good == points.size()) return true;
    points.resize(good);
    generation.damage = from_ ? "'" + path_ + "' is damaged" : from_.error().message;
    return false;
  }

 private:
  static constexpr size_t kCopyBytes = size_t{1} << 20;

  void open(std::string path) {
    path_ = std::move(path);
    from_ = files_.open(path_, runtime::OpenMode::read_only);
    read_ = {};
  }

  bool copy_until(const FilePrefix& end) {
    while (status_ && from_ && read_.bytes < end.bytes) {
      const size_t wanted = std::min<uint64_t>(end.bytes - read_.bytes, buffer_.size());
      if ((*from_)->read_at(read_.bytes, std::span(buffer_.data(), wanted)) != wanted) return false;
      const std::string_view bytes(buffer_.data(), wanted);
      read_.extend(bytes);
      if (to_ != nullptr) status_ = to_->write_at(written_, bytes);
      written_ += wanted;
      progress_(written_, all_bytes_);
    }
    return status_ && from_ && read_ == end;
  }

  runtime::FileSystem& files_;
  runtime::File* const to_;
  const BackupFolder::Progress& progress_;
  std::string path_;
  runtime::Result<std::unique_ptr<runtime::File>> from_;
  FilePrefix read_;
  uint64_t written_ = 0, all_bytes_ = 0;
  runtime::Status status_;
  std::vector<char> buffer_ = std::vector<char>(kCopyBytes);
};

std::string nearest_times(const std::vector<BackupGeneration>& generations, uint64_t second) {
  uint64_t before = 0, after = UINT64_MAX;
  std::string text;
  for (const BackupGeneration& generation : generations) {
    if (!generation.damage.empty()) text += "\n" + generation.damage;
    for (const RestorePoint& point : generation.index.points) {
      if (point.second() < second) before = std::max(before, point.second());
      if (point.second() > second) after = std::min(after, point.second());
    }
  }
  if (before != 0)
    text += "\nThe nearest earlier time: --until " + runtime::format_utc_time(before);
  if (after != UINT64_MAX)
    text += "\nThe nearest later time: --until " + runtime::format_utc_time(after);
  return text;
}

}  // namespace

std::string BackupGeneration::users_file(uint64_t after_ms) {
  return fmt::format("users-{}.acl", after_ms);
}

std::string BackupFolder::path_of_generation(uint64_t first_point_ms) const {
  std::string name = runtime::format_utc_time(first_point_ms / 1000);
  std::erase_if(name, [](char c) { return c == '-' || c == ':' || c == 'Z'; });
  return fmt::format("{}/{}.{:03}Z", path_, name, first_point_ms % 1000);
}

std::string BackupFolder::path_of_partial(uint64_t number) const {
  return fmt::format("{}/{}{}", path_, kPartialGeneration, number);
}

runtime::Result<std::vector<BackupGeneration>> BackupFolder::generations() const {
  const auto names = files_.list(path_);
  if (!names) return std::unexpected(names.error());
  std::vector<BackupGeneration> all;
  for (const std::string& name : *names) {
    if (is_generation(name)) all.push_back(read_generation(name));
  }
  return all;
}

BackupGeneration BackupFolder::read_generation(const std::string& name) const {
  BackupGeneration generation{path_ + "/" + name};
  const auto damaged = [&](std::string_view file, std::string_view how) {
    generation.damage = fmt::format("'{}' {}", generation.file(file), how);
  };
  const auto text = runtime::read_file(files_, generation.file(BackupGeneration::kIndex));
  auto index = text ? BackupIndex::parse(*text) : std::unexpected(text.error());
  if (!index) {
    damaged(BackupGeneration::kIndex, "cannot be read: " + index.error().message);
    return generation;
  }
  generation.index = *std::move(index);
  const auto names = files_.list(generation.path).value_or(std::vector<std::string>());
  generation.flushed_after_ms = times_in_names(names, BackupGeneration::kFlushMark);
  for (const uint64_t after_ms : times_in_names(names, BackupGeneration::kSource)) {
    const std::string file = fmt::format("{}{}", BackupGeneration::kSource, after_ms);
    if (auto source =
            BackupSource::parse(runtime::read_file(files_, generation.file(file)).value_or(""))) {
      generation.sources.emplace(after_ms, *std::move(source));
    } else {
      damaged(file, "is damaged");
    }
  }
  generation.has_empty_base =
      has_no_keys(files_, generation.file(BackupGeneration::kBase), generation.index.base.bytes);
  if (generation.index.last_line_is_damaged) damaged(BackupGeneration::kIndex, "is damaged");
  std::vector<RestorePoint>& points = generation.index.points;
  const uint64_t bytes = size_or_zero(files_, generation.file(BackupGeneration::kIncrements));
  if (std::erase_if(points, [&](const auto& point) { return point.increments.bytes > bytes; }) != 0)
    damaged(BackupGeneration::kIncrements, "is missing or incomplete");
  if (size_or_zero(files_, generation.file(BackupGeneration::kBase)) !=
      generation.index.base.bytes) {
    points.clear();
    damaged(BackupGeneration::kBase, "is missing or incomplete");
  }
  return generation;
}

// ---- retention

runtime::Status BackupFolder::remove_partials() const {
  const auto names = files_.list(path_);
  if (!names) return std::unexpected(names.error());
  for (const std::string& name : *names) {
    const auto number = object::parse_integer(name.substr(name.find('-') + 1));
    if (!name.starts_with(kPartialGeneration) || !number) continue;
    if (auto removed =
            runtime::remove_tree(files_, path_of_partial(static_cast<uint64_t>(*number)));
        !removed)
      return removed;
  }
  return {};
}

// A generation stays until a later one is `keep_s` old. So after a long outage, the new base does
// not replace all that came before it.
runtime::Status BackupFolder::remove_expired(uint64_t keep_s) const {
  const auto all = generations();
  if (!all) return std::unexpected(all.error());
  if (all->empty() || all->back().index.points.empty()) return {};
  const uint64_t newest_s = all->back().index.points.back().second();
  bool expired = false;
  for (size_t left = all->size(); left > 0; --left) {
    const BackupGeneration& generation = (*all)[left - 1];
    if (expired) {
      if (auto removed = runtime::remove_tree(files_, generation.path); !removed) return removed;
    } else if (generation.damage.empty()) {
      expired = generation.index.points.front().second() + keep_s <= newest_s;
    }
  }
  return {};
}

// ---- restoring

runtime::Result<std::vector<BackupGeneration>> BackupFolder::verified_generations(
    const Progress& progress) const {
  auto all = generations();
  if (!all) return all;
  for (BackupGeneration& generation : *all) {
    if (generation.index.points.empty()) continue;
    const auto intact = VerifiedCopy(files_, nullptr, progress).copy(generation);
    if (!intact) return std::unexpected(intact.error());
  }
  return all;
}

runtime::Result<std::string> BackupFolder::users_at(const RestorePoint& point) const {
  const auto all = generations();
  if (!all) return std::unexpected(all.error());
  for (const BackupGeneration& generation : *all) {
    const std::vector<RestorePoint>& points = generation.index.points;
    auto earlier = std::ranges::find(points, point);
    if (earlier == points.end()) continue;
    for (bool is_first = false; !is_first;) {
      is_first = earlier == points.begin();
      const uint64_t after_ms = is_first ? 0 : (--earlier)->time_ms;
      const std::string path = generation.file(BackupGeneration::users_file(after_ms));
      if (files_.exists(path)) return runtime::read_file(files_, path);
    }
  }
  return runtime::fail("The backup has no users for that time. The server is unchanged.");
}

runtime::Result<std::vector<std::string>> BackupFolder::rules_at(const RestorePoint& point) const {
  const auto all = generations();
  if (!all) return std::unexpected(all.error());
  for (const BackupGeneration& generation : *all) {
    if (!std::ranges::contains(generation.index.points, point)) continue;
    const auto later = generation.sources.lower_bound(point.time_ms);
    if (later != generation.sources.begin()) return std::prev(later)->second.rules;
  }
  return std::vector<std::string>();
}

runtime::Result<RestorePoint> BackupFolder::extract(std::optional<uint64_t> until_s,
                                                    runtime::File& to,
                                                    const Progress& progress) const {
  auto all = generations();
  if (!all) return std::unexpected(all.error());
  if (all->empty()) return runtime::fail("'" + path_ + "' has no backup");
  if (!until_s && !all->back().damage.empty()) {
    return runtime::fail("The end of the backup is lost." + nearest_times(*all, UINT64_MAX));
  }
  if (!until_s) {
    const runtime::Status is_whole = check_no_loss_before(all->back().index.points.back(), *all);
    if (!is_whole) return std::unexpected(is_whole.error());
  }
  const uint64_t time_ms =
      until_s ? first_point_in(*all, *until_s) : all->back().index.points.back().time_ms;
  const uint64_t second = until_s.value_or(time_ms / 1000);
  // Two generations overlap for a moment, and the newer one has less to replay.
  for (size_t left = all->size(); left > 0; --left) {
    BackupGeneration& generation = (*all)[left - 1];
    BackupGeneration part = generation;
    std::vector<RestorePoint>& points = part.index.points;
    const auto point = std::ranges::find(points, time_ms, &RestorePoint::time_ms);
    if (point == points.end()) continue;
    points.erase(point + 1, points.end());
    const auto intact = VerifiedCopy(files_, &to, progress).copy(part);
    if (!intact) return std::unexpected(intact.error());
    if (*intact) return points.back();
    generation = std::move(part);
  }
  return runtime::fail("The backup cannot be restored to " + runtime::format_utc_time(second) +
                       "." + nearest_times(*all, second));
}

}  // namespace quorate::redis
