#include "quorate/psync/master/backup_marks.h"

#include "quorate/object/wire.h"
#include "quorate/runtime/words.h"

namespace quorate::redis {
namespace {

constexpr std::string_view kBackupSourceMark = "backup-source ";
constexpr std::string_view kBackupCommandMark = "backup-command ";

}  // namespace

std::string BackupSource::text() const {
  std::string words = std::string(kBackupSourceMark) + data_id + " " + std::to_string(flush_ms);
  for (const std::string& rule : rules) words.append(" ").append(rule);
  return words;
}

std::optional<BackupSource> BackupSource::parse(std::string_view text) {
  if (!text.starts_with(kBackupSourceMark)) return std::nullopt;
  text.remove_prefix(kBackupSourceMark.size());
  BackupSource source{.data_id = std::string(runtime::next_word(text))};
  const auto time_ms = runtime::number_in(runtime::next_word(text));
  if (!time_ms) return std::nullopt;
  source.flush_ms = *time_ms;
  while (!text.empty()) source.rules.emplace_back(runtime::next_word(text));
  return source;
}

std::string backup_command_mark(std::initializer_list<std::string_view> command) {
  std::string mark(kBackupCommandMark);
  wire::append(mark, wire::rest(command));
  return mark;
}

std::vector<std::string_view> command_in_backup_mark(std::string_view mark) {
  if (!mark.starts_with(kBackupCommandMark)) return {};
  using Words = wire::List<std::string_view>;
  return wire::decode<Words>(mark.substr(kBackupCommandMark.size())).value_or(Words()).elements;
}

}  // namespace quorate::redis
