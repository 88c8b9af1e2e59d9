#include "quorate/tools/backup/backup_index.h"

#include <array>
#include <fmt/format.h>

#include "quorate/object/counter.h"
#include "quorate/runtime/crc32c.h"
#include "quorate/runtime/words.h"

namespace quorate::redis {
namespace {

constexpr std::string_view kIndexFormat = "quorate-backup-1";

std::string sealed_line(const std::string& words) {
  return fmt::format("{} {}\n", words, runtime::crc32c(words));
}

uint64_t index_number(std::string_view word) {
  return static_cast<uint64_t>(object::parse_integer(word).value_or(0));
}

// Returns the words without checking them. The caller writes the line again and compares it.
std::array<std::string_view, 4> index_words(std::string_view line) {
  std::array<std::string_view, 4> words;
  for (std::string_view& word : words) word = runtime::next_word(line);
  return words;
}

FilePrefix prefix_in(std::string_view bytes, std::string_view crc) {
  return {index_number(bytes), static_cast<uint32_t>(index_number(crc))};
}

// Returns an empty view if no whole line is left.
std::string_view take_index_line(std::string_view& text) {
  const std::string_view line = text.substr(0, text.find('\n') + 1);
  text.remove_prefix(line.size());
  return line;
}

}  // namespace

void FilePrefix::extend(std::string_view more) {
  bytes += more.size();
  crc = runtime::crc32c_extend(crc, more.data(), more.size());
}

std::string RestorePoint::line() const {
  return sealed_line(fmt::format("{} {} {} {}", time_ms, increments.bytes, increments.crc, offset));
}

std::string BackupIndex::first_line() const {
  return sealed_line(
      fmt::format("{} {} {} {}", kIndexFormat, replication_id, base.bytes, base.crc));
}

runtime::Result<BackupIndex> BackupIndex::parse(std::string_view text) {
  const size_t all_bytes = text.size();
  std::string_view line = take_index_line(text);
  const auto head = index_words(line);
  BackupIndex index{std::string(head[1]), prefix_in(head[2], head[3])};
  if (line != index.first_line()) {
    return runtime::fail("its first line is damaged, or has the format of a later release");
  }
  for (line = take_index_line(text); !line.empty(); line = take_index_line(text)) {
    const auto words = index_words(line);
    const RestorePoint point{index_number(words[0]), prefix_in(words[1], words[2]),
                             index_number(words[3])};
    index.last_line_is_damaged =
        line != point.line() ||
        (!index.points.empty() && point.increments.bytes < index.points.back().increments.bytes);
    if (!index.last_line_is_damaged) index.points.push_back(point);
  }
  if (index.points.empty()) return runtime::fail("it lists no restore point");
  index.whole_lines_bytes = all_bytes - text.size();
  return index;
}

}  // namespace quorate::redis
